/**
 * The policy that this node enforces: the rules in its files, and the rules in the records of the
 * cluster that it has applied.
 *
 * Invariant: a decision includes every rule that was applied before it. Casbin is loaded only where
 * there may be a policy; until it is there, requests fail with `policyLoading`.
 */

import {
  isRuleAbout,
  loadRuleEvaluator,
  parseRule,
  Permissions,
  type Rule,
  type RuleEvaluator,
  ruleText,
  type RuleWithLocation,
  UPGRADE_RULE,
} from "../../../model/access/mod.ts";
import {
  assert,
  ChangeNotifier,
  DecodeError,
  err,
  fromUtf8,
  type Hash,
  type Log,
  ok,
  type RefreshFiles,
  type Result,
  utf8,
} from "../../../base/mod.ts";
import { hasFeature } from "../../../model/mod.ts";
import {
  type Check,
  RecordTable,
  type Revision,
  SettingRecord,
  type WithRevision,
} from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import { refusal, type ServiceError } from "../errors.ts";
import { ENDED, NAMES } from "./names.ts";

/** Reads the rules from the files. */
export type PolicyFilesLoader = () => Result<readonly RuleWithLocation[], string>;

export type PolicyInForceOptions = {
  readonly replica: Replica;
  readonly log: Log;
  /** Reads the policy files. It is absent if the configuration names none. */
  readonly files?: PolicyFilesLoader | undefined;
  /** Reads the policy files into memory before a reload, so that it does not block on disk. */
  readonly refresh?: RefreshFiles;
  /** Whether the configuration of this node requires credentials. */
  readonly required?: boolean;
};

type RuleRecord = { readonly name: string; readonly rule: Rule };

/** The `source` that is shown for rules stored in the cluster instead of a file. */
const CLUSTER = "cluster";
/** More lines at once could fill the buffer of the log, which would drop those about the start. */
const LOGGED_RULES_MAX = 500;

export const RULES = new RecordTable<RuleRecord>({
  kind: "policy",
  nameOf: ({ name }) => name,
  read: (reader, name) => {
    const text = fromUtf8(reader.raw(reader.remaining));
    const rule = text.ok ? parseRule(text.value) : text;
    if (!rule.ok) throw new DecodeError("rule");
    return { name, rule: rule.value };
  },
  write: (writer, { rule }) => writer.raw(utf8(ruleText(rule))),
});

/**
 * Exists once users or roles were managed by etcd's API (format level 4). If it is true, all callers
 * need credentials. If it is false, the rules apply only
 * on nodes whose configuration requires credentials.
 */
export const ENFORCEMENT = new SettingRecord<boolean>({
  name: "authentication",
  read: (reader) => reader.u8() !== 0,
  write: (writer, isEnforced) => writer.u8(Number(isEnforced)),
});

export class PolicyInForce {
  /** Notifies its listeners when the policy or any record has changed. */
  readonly changes = new ChangeNotifier();
  /** The error of the last reload, or null. */
  reloadError: string | null = null;
  readonly #options: PolicyInForceOptions;
  readonly #loaded = Promise.withResolvers<void>();
  #fileRules: readonly RuleWithLocation[] = [];
  #storedRules: readonly WithRevision<RuleRecord>[] = [];
  #endedAt = new Map<string, Revision>();
  #isUpgraded = false;
  #isEnforced: boolean | undefined;
  #evaluator: RuleEvaluator | null = null;
  #isLoading = false;
  #permissions: Permissions | null = null;
  /** Increases when `changes` notifies its listeners. */
  #version = 0;
  #recordsVersion = -1;
  #reloading: Promise<void> | null = null;

  private constructor(options: PolicyInForceOptions) {
    this.#options = options;
  }

  /** Reads the files. If there are rules, waits until requests can be decided. */
  static async open(options: PolicyInForceOptions): Promise<Result<PolicyInForce, string>> {
    const policy = new PolicyInForce(options);
    const read = options.files?.() ?? ok([]);
    if (!read.ok) return read;
    policy.#fileRules = read.value;
    // The files may have been changed while the node was down.
    for (const rule of textsOf(read.value.slice(0, LOGGED_RULES_MAX))) {
      options.log.info("policy rule loaded", { rule, rules: read.value.length });
    }
    // Checks for rules whenever entries are applied, so Casbin is loaded before a request needs it.
    options.replica.advances.listen(() => policy.#follow());
    policy.#follow();
    if (policy.exists || options.required) await policy.#loaded.promise;
    return ok(policy);
  }

  /** Whether there is a policy. Without one, every client may do everything. */
  get exists(): boolean {
    this.#follow();
    const { files, required = false } = this.#options;
    if (files !== undefined) return true;
    return this.#isEnforced === undefined
      ? this.#storedRules.length > 0 || (required && this.#isUpgraded)
      : this.#isEnforced || required;
  }

  /** Whether clients need credentials, but may do everything until the format level is raised. */
  get isOpenUntilUpgrade(): boolean {
    return this.#options.required === true && !this.exists;
  }

  get hasUpgradeRule(): boolean {
    this.#follow();
    return this.#upgradedAt > 0;
  }

  get #upgradedAt(): Revision {
    return this.#storedRules.find(({ rule }) => rule === UPGRADE_RULE)?.revision ?? 0;
  }

  /** The revision of the oldest rule about a name. It is 0 if that is in a file, or there is none. */
  firstRuleAt(name: string): Revision {
    this.#follow();
    const stored = this.#storedRules.filter(({ rule }) => isRuleAbout(rule, name));
    const isInFile = this.#fileRules.some(({ rule }) => isRuleAbout(rule, name));
    return isInFile || stored.length === 0 ? 0 : Math.min(...stored.map((one) => one.revision));
  }

  /** Whether a name was revoked while rules stayed that apply to it, and has got no rule since. */
  isRevoked(name: string): boolean {
    this.#follow();
    const endedAt = this.#endedAt.get(name);
    return endedAt !== undefined &&
      !this.#storedRules.some(({ rule, revision }) =>
        revision > endedAt && isRuleAbout(rule, name)
      );
  }

  /**
   * The checks with which these records of rules may be deleted. Null if that would empty the
   * policy at a format level where an empty one allows everything.
   */
  guardRemoval(names: readonly string[]): Check[] | null {
    this.#follow();
    const { files, replica: { state } } = this.#options;
    const staysInForce = this.#isUpgraded || files !== undefined || this.#isEnforced !== undefined;
    if (staysInForce || names.length === 0) return [];
    const removed = new Set(names);
    const other = this.#storedRules.find(({ name }) => !removed.has(name));
    return other === undefined ? null : [RULES.unchanged(state, other.name)];
  }

  /** The permissions that other rules would give. There must be a policy. */
  permissionsWith(rules: readonly Rule[]): Permissions {
    assert(this.#evaluator !== null, "a policy is in force");
    const revoked = new Set(this.#endedAt.keys());
    return new Permissions(this.#evaluator, rules, { upgradedAt: this.#upgradedAt, revoked });
  }

  get version(): number {
    this.#follow();
    return this.#version;
  }

  /** All rules, beginning with those of the files. */
  get rules(): readonly RuleWithLocation[] {
    this.#follow();
    const stored = this.#storedRules.map(({ rule }) => ({ rule, source: CLUSTER }));
    return [...this.#fileRules, ...stored];
  }

  get fileRules(): readonly RuleWithLocation[] {
    return this.#fileRules;
  }

  /** The roles that rules give to a name. */
  rolesOf(name: string): string[] {
    return this.rules.flatMap(({ rule }) =>
      rule.kind === "role" && rule.name === name ? [rule.role] : []
    );
  }

  /** The permissions under the present rules, or null if there is no policy. */
  permissions(): Result<Permissions | null, ServiceError> {
    if (!this.exists) return ok(null);
    return this.#permissions === null ? LOADING : ok(this.#permissions);
  }

  /** The reload that new requests must wait for, or null if none is under way. */
  get reloading(): Promise<void> | null {
    return this.#reloading;
  }

  /** Reloads the files while servers hold back new requests, which then see the new rules. */
  reloadBeforeRequests(): Promise<void> {
    const reloading = this.reload().finally(() => {
      if (this.#reloading === reloading) this.#reloading = null;
    });
    return this.#reloading = reloading;
  }

  /** Reads the files again. If there is an error, the previous rules stay in force. */
  async reload(): Promise<void> {
    const { files, refresh, log } = this.#options;
    if (files === undefined) return;
    if (refresh !== undefined) await refresh(() => void this.reload());
    const read = files();
    this.reloadError = read.ok ? null : read.error;
    if (!read.ok) return log.error("policy not reloaded", { reason: read.error });
    const before = new Set(textsOf(this.#fileRules));
    const after = new Set(textsOf(read.value));
    this.#fileRules = read.value;
    const [added, removed] = [after.difference(before), before.difference(after)];
    if (added.size + removed.size === 0) return;
    for (const rule of removed) log.info("policy rule removed", { rule, by: "policy file" });
    for (const rule of added) log.info("policy rule added", { rule, by: "policy file" });
    log.info("policy reloaded", { added: added.size, removed: removed.size, rules: after.size });
    this.#rebuild();
  }

  /** Updates the stored rules if any record of the cluster has changed. */
  #follow(): void {
    const { replica, required, files } = this.#options;
    const { recordsVersion } = replica.state;
    if (recordsVersion === this.#recordsVersion) return;
    this.#recordsVersion = recordsVersion;
    // The upgrade's rule stands for an empty policy, which other nodes never had or enforced.
    const wasOpen = required && files === undefined;
    const stored = RULES.all(replica.state).filter(({ rule }) => wasOpen || rule !== UPGRADE_RULE);
    const isUpgraded = hasFeature(replica.state, "identities");
    const before = new Set(this.#storedRules);
    const isEnforced = ENFORCEMENT.get(replica.state);
    const isSame = stored.length === before.size && stored.every((rule) => before.has(rule)) &&
      isEnforced === this.#isEnforced && isUpgraded === this.#isUpgraded;
    this.#isUpgraded = isUpgraded;
    this.#storedRules = stored;
    const ended = NAMES.all(replica.state).filter(({ since }) => since === ENDED);
    this.#endedAt = new Map(ended.map(({ name, revision }) => [name, revision]));
    this.#isEnforced = isEnforced;
    // Casbin is loaded in advance, so that no request fails when the policy comes into force.
    if (isEnforced !== undefined || required) void this.#load();
    if (isSame && this.#version > 0) this.notifyListeners();
    else this.#rebuild();
  }

  #rebuild(): void {
    this.#permissions = null;
    if (this.exists && this.#evaluator === null) void this.#load();
    else if (this.exists) {
      this.#permissions = this.permissionsWith(this.rules.map(({ rule }) => rule));
    }
    this.notifyListeners();
  }

  /** Makes watches and connections check their callers again. */
  notifyListeners(): void {
    this.changes.notify(++this.#version);
  }

  async #load(): Promise<void> {
    if (this.#isLoading) return;
    this.#isLoading = true;
    this.#evaluator = await loadRuleEvaluator();
    this.#loaded.resolve();
    this.#rebuild();
  }
}

/** The record that stores a rule. It is named by the rule's hash, as record names are short. */
export function ruleRecord(hash: Hash, rule: Rule): RuleRecord {
  return { name: hash.sha256(utf8(ruleText(rule))).toHex(), rule };
}

function textsOf(rules: readonly RuleWithLocation[]): string[] {
  return rules.map(({ rule }) => ruleText(rule));
}

const LOADING = err(refusal("policyLoading", "This node is still loading the policy."));

export const POLICY_NEEDS_AUTHENTICATION =
  "Callers do not have to prove who they are on this node, so a policy would shut all of them out: " +
  'set access.clients = "authenticated" first.';
