/** A tenant's posts. An id begins with the time, so the keys sort by age. */
import type { GyreClient } from "gyre-client";
import { z } from "zod";
import { randomId } from "./secrets.ts";

export const Post = z.object({ text: z.string().min(1).max(1000) });
export const Page = z.object({
  before: z
    .string()
    .regex(/^\d{13}-[0-9a-f]{32}$/)
    .optional(),
});

/** The post's id, or undefined if the tenant was closed meanwhile. */
export async function addPost(
  tenant: GyreClient,
  post: z.infer<typeof Post>,
): Promise<string | undefined> {
  const id = `${Date.now()}-${randomId()}`;
  const { ok } = await tenant
    .transaction()
    .check("profile", "*")
    .putJson(`post:${id}`, post)
    .commit();
  return ok ? id : undefined;
}

/** The newest 20 posts, or the 20 before the one with this id. */
export function readFeed(
  tenant: GyreClient,
  before?: string,
): Promise<{ id: string; text: string }[]> {
  const posts = tenant
    .with({ prefix: "post:" })
    .list({ end: before, reverse: true, maxKeys: 20, values: true });
  return Array.fromAsync(posts, (post) => ({ id: post.name, ...Post.parse(post.json()) }));
}
