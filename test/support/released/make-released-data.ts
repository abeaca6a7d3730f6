/**
 * Generates the fixtures in test/fixtures/released with the released programs, which it takes from git history. The fixtures are committed,
 * so run it only to add a scenario or a release.
 *
 *     node test/support/released/make-released-data.ts FILE...
 *
 * A file is named by its release's commit, which may be given as a short hash or as the version.
 */
import { RELEASES, type ReleasedProgram, takeReleased } from "../harness/released-program.ts";
import { COMMITS, commitOf, PREVIOUS_RELEASE, STORAGE_FORMATS } from "../harness/versions.ts";
import { onlyPromised } from "./documented-names.ts";
import { NAMES_FILE, publicNames, writeReleasedNames } from "./public-names.ts";
import { writeReleasedData } from "./released-data.ts";
import {
  makeCluster,
  makeMachine,
  makeMemberAndRestored,
  makeSingleNode,
  makeUnfinished,
  type Release,
} from "./scenarios.ts";

async function makeData(
  program: ReleasedProgram,
  commit: keyof typeof STORAGE_FORMATS,
): Promise<string> {
  const release: Release = { program, format: STORAGE_FORMATS[commit] };
  const nodes = { sole: await makeSingleNode(release), ...(await makeMemberAndRestored(release)) };
  const cluster = release.format < 4 ? undefined : await makeCluster(release);
  const unfinished = release.format < 7 ? undefined : await makeUnfinished(release);
  const machine = release.format < 7 ? undefined : await makeMachine(release);
  const data = { madeAtMs: Date.now(), nodes, cluster, unfinished, machine };
  return `${writeReleasedData(commit, data)} bytes`;
}

/** The paths and identifiers here are those of the released sources. */
async function makeNames({ root }: ReleasedProgram): Promise<string> {
  const catalog = await import(`${root}src/cli/catalog.ts`);
  const options = await import(`${root}src/config/config-options.ts`);
  const names = await publicNames({
    root,
    loadCommands: catalog["loadAll"],
    configKeys: options["SERVE_OPTION_KEYS"],
    environmentName: options["environmentName"],
  });
  const promised = onlyPromised(names, root);
  writeReleasedNames(promised);
  return `${promised.length} names`;
}

const FIXTURES = [
  ...RELEASES.map((commit) => ({ file: `${commit}.json.br`, commit, make: makeData })),
  { file: NAMES_FILE, commit: COMMITS[PREVIOUS_RELEASE], make: makeNames },
];

async function main(names: readonly string[]): Promise<number> {
  const files = names.map((name) => name.replace(/^.*(?=\.json\.br$|\.names\.txt$)/, commitOf));
  const wanted = FIXTURES.filter(({ file }) => files.includes(file));
  if (wanted.length === 0 || wanted.length < files.length) {
    console.error(`Name the files to generate: ${FIXTURES.map(({ file }) => file).join(", ")}`);
    return 2;
  }
  for (const { file, commit, make } of wanted) {
    const released = takeReleased(commit, "test", "docs", "README.md");
    if (released === null) {
      console.error(`Cannot generate ${file}: this clone has no commit ${commit}`);
      return 1;
    }
    try {
      console.log(`${file}: ${await make(released, commit)}`);
    } finally {
      released.remove();
    }
  }
  return 0;
}

if (import.meta.main) process.exitCode = await main(process.argv.slice(2));
