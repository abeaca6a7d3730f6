/** Reads and operates a page by CSS selectors. Each action waits for its element. */
import type { BrowserPage } from "./chromium.ts";

const quote = JSON.stringify;
export const one = (selector: string): string => `document.querySelector(${quote(selector)})`;
export const all = (selector: string): string =>
  `[...document.querySelectorAll(${quote(selector)})]`;

export function userOf(current: () => BrowserPage) {
  const until = (expression: string) =>
    current()
      .until(expression)
      .catch(async (cause: unknown) => {
        const text = await current().run("document.body.innerText.slice(0, 1500)");
        throw new Error(`Waited for ${expression} on this page:\n${text}`, { cause });
      });
  const act = (element: string, code: string) =>
    until(`((it) => { if (!it) return false; ${code}; return true; })(${element})`);
  const clickOn = (element: string) => act(element, "it.focus(); it.click()");
  const fill = async (fields: Readonly<Record<string, string>>): Promise<void> => {
    for (const [name, value] of Object.entries(fields)) {
      const events = "for (const type of ['input', 'change']) it.dispatchEvent(new Event(type))";
      await act(
        one(name.startsWith("#") ? name : `[name=${name}]`),
        `it.value = ${quote(value)}; ${events}`,
      );
    }
  };
  return {
    until,
    /** Fields by name, or by `#id`. */
    fill,
    run: (expression: string) => current().run(expression),
    click: (selector: string) => clickOn(one(selector)),
    /** The last button with this text, which is that of the dialog if one is open. */
    button: (text: string) =>
      clickOn(`${all("button:enabled")}.findLast((it) => it.textContent === ${quote(text)})`),
    /** A key or folder of the dashboard's tree. */
    choose: (name: string) =>
      clickOn(`${all(".name, .folder")}.find((it) => it.title === ${quote(name)})`),
    /** Waits until the tree shows exactly these keys and folders. */
    seeRows: (names: readonly string[]) =>
      until(
        `JSON.stringify(${all(".name, .folder")}.map((it) => it.title)) === ${quote(quote(names))}`,
      ),
    see: (selector: string, text = "") =>
      until(`${all(selector)}.some((it) => it.textContent.includes(${quote(text)}))`),
    gone: (selector: string) => until(`${one(selector)} === null`),
    texts: (selector: string) =>
      current().run(`${all(selector)}.map((it) => it.textContent)`) as Promise<string[]>,
    go: (hash: string) => current().run(`location.hash = ${quote(hash)}`),
    submit: async (form: string, fields: Readonly<Record<string, string>> = {}) => {
      await fill(fields);
      await clickOn(one(`${form} [type=submit]:enabled`));
    },
  };
}
