/** Like Promise.all, but rejects only after all tasks have settled, so none keeps running in the background. */
export async function allEnded<T>(tasks: readonly Promise<T>[]): Promise<T[]> {
  return (await Promise.allSettled(tasks)).map((result) => {
    if (result.status === "rejected") throw result.reason;
    return result.value;
  });
}
