/** Mistakes in changes of members. Those inside Raft are in `core.ts`. */

import type { Mutant } from "./mutant.ts";

function of(file: string): Pick<Mutant, "file" | "net" | "suits"> {
  return {
    file: `src/${file}`,
    net: "sim",
    suits: (swarm) =>
      swarm.memberChanges && swarm.oldNodes === 0 && swarm.faults.length <= 4 &&
      swarm.safetyMs >= 24 * swarm.faultEveryMs,
  };
}

export const MEMBER_MUTANTS: readonly Mutant[] = [
  {
    name: "member-invitation-reused",
    story: "An invitation is still valid after it has admitted a node.",
    ...of("node/members/admission.ts"),
    find: "invitations: [{ ...invitation, usedBy: { directory, host } }],",
    replace: "invitations: [],",
    expects: /never: .* joins after invite/,
  },
  {
    name: "member-invitation-not-counted",
    story: "An invitation for a number of nodes admits any number.",
    ...of("node/members/changes.ts"),
    find: "count: (invitation.count ?? 1) - 1 };",
    replace: "count: invitation.count ?? 1 };",
    expects: /has admitted another one/,
  },
  {
    name: "member-promoted-without-data",
    story: "A new node becomes a voter before it has the data.",
    ...of("consensus/members/rules.ts"),
    find: ' === "voter" && ready.has(learner.id);',
    replace: ' === "voter";',
    expects: /becomes a voter without any data/,
  },
  {
    name: "member-unbound-voter",
    story: "A new voter is proposed without its data directory.",
    ...of("consensus/members/rules.ts"),
    find: "const more = [...voters, learner];",
    replace: 'const more = [...voters, { ...learner, directory: "" }];',
    scenario: "worstDay",
    expects: /never: one cluster of/,
  },
  {
    name: "member-learner-counts-for-majority",
    story: "The copy of a learner counts for the majority that commits an entry.",
    file: "src/consensus/raft/replication.ts",
    net: "core",
    find: "const held = core.membership.voters.map(",
    replace: "const held = [...core.membership.voters, ...core.membership.learners].map(",
    expects: /commits .* durable on/,
  },
  {
    name: "member-leaving-leader-continues",
    story: "A leader that is to be removed goes on leading.",
    ...of("node/members/reconciler.ts"),
    find: "return input(() => raft.transfer(new Set(unfit)));",
    replace: "return;",
    expects: /never: the end of the change/,
  },
  {
    name: "member-removed-node-continues",
    story: "A removed node does not end its process.",
    ...of("node/serving/verdict.ts"),
    find: "{ ...GONE, haltsAfterMs: 2_000 }",
    replace: "GONE",
    expects: /never: the exit of the removed/,
  },
  {
    name: "member-gone-while-voter",
    story: "A voter leaves the member registry while Raft still counts it.",
    ...of("consensus/members/rules.ts"),
    find: "if (!isVoter(membership, entry.id)) {",
    replace: "if (entry.id !== leader) {",
    expects: /never: a healthy cluster/,
  },
  {
    name: "member-last-voter-removed",
    story: "The last voter may be removed.",
    ...of("consensus/members/rules.ts"),
    find: "if (staying.length === 0) return ",
    replace: "if (staying.length === 0) return null && ",
    expects: /all voters are leaving/,
  },
  {
    name: "member-change-on-old-registry",
    story: "A change takes effect although another one came after it was checked.",
    ...of("consensus/members/records.ts"),
    find: "checks: [registryRevisionCheck(registry.revision), ...authors],",
    replace: "checks: [],",
    expects: /has admitted another one/,
  },
  {
    name: "member-registry-not-stored",
    story: "A node reports a member registry that is not on its disk.",
    ...of("storage/files/side_files.ts"),
    find: "this.write(prependChecksum(this.#hash, content))",
    replace: "Promise.resolve(ok())",
    expects: /M4: only .* have stored/,
  },
  {
    name: "member-older-registry-taken",
    story: "A node takes an older member registry for a newer one.",
    ...of("node/members/local_registry.ts"),
    find: "registry.revision > known.revision",
    replace: "registry.revision !== known.revision",
    scenario: "worstDay",
    expects: /never: one cluster of/,
  },
];
