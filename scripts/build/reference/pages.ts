/** The pages of the manual that are generated from the code. */
import { commandsPage } from "./commands-page.ts";
import { routesPage } from "./routes-page.ts";

/** Their texts, by path from the root of the repository. */
export async function generatePages(): Promise<ReadonlyMap<string, string>> {
  return new Map([
    ["docs/reference/commands.md", await commandsPage()],
    ["docs/reference/routes.md", routesPage()],
  ]);
}
