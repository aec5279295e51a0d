/** Mistakes that the seeds for identical replicas must find. */

import type { Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net"> {
  return { file: `src/${file}`, net: "replicas" };
}

export const AUTOPILOT_MUTANTS: readonly Mutant[] = [
  {
    name: "autopilot-promises-twice",
    story: "A replica supports two founders with the same name.",
    ...of("server/autopilot/founding.ts"),
    find: 'if (promise !== "" && promise !== claim) {',
    replace: "if (false) {",
    expects: /a second cluster was founded/,
  },
  {
    name: "autopilot-majority-founds",
    story: "A majority of the initial members founds a cluster if DNS lists no others.",
    ...of("server/autopilot/founding.ts"),
    find: "const { self, initialMembers, ports: { random } } = options;",
    replace: `const { self, ports: { random } } = options;
      const isListed = (name) => name === self || survey.found.some((one) => one.name === name);
      const listed = options.initialMembers.filter(isListed);
      const initialMembers = options.initialMembers;
      if (2 * listed.length > initialMembers.length && self === initialMembers[0]) {
        const isEmpty = survey.found.every(({ holds }) => holds === "nothing");
        if (isEmpty) return await volume.update({ stage: "founding" });
      }`,
    expects: /a second cluster was founded/,
  },
  {
    name: "autopilot-one-voter-serves",
    story: "The founder acknowledges writes before another replica stores them.",
    ...of("node/members/members.ts"),
    find: "node.needsTwoVoters === true",
    replace: "false",
    expects: /one voter took a write/,
  },
  {
    name: "quota-forgotten-by-snapshots",
    story: "A node that has loaded a snapshot accepts writes that the others refuse.",
    ...of("state/kv/executor.ts"),
    find: "this.#followQuota();\n    this.timeSetting = stored",
    replace: "this.timeSetting = stored",
    expects: /disagrees about entry/,
  },
  {
    name: "autopilot-half-discarded-data",
    story: "A replica that was killed while it joined starts on what is left of its data.",
    ...of("server/autopilot/volume.ts"),
    find: 'this.#state.stage !== "joining" || ',
    replace: "true || ",
    net: "tests/sim/replicas/replicas_test.ts",
    only: "half of its data",
    expects: /keva-1 never joins/,
  },
];
