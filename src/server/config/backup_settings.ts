/** The types of the settings under `[backup]`, and of other durations such as `30d`. */

import { ok, parseDuration } from "../../base/mod.ts";
import {
  ageRecipientProblem,
  parseBackupLocation,
  parseS3EndpointUrl,
  S3_URL_REQUIREMENT_TEXT,
} from "../../model/mod.ts";
import { listSetting, optionalSetting, setting, type SettingType, textType } from "./fields.ts";
import { expectedValueError, valueError, type ValueType } from "./value_types.ts";

/** Retention: every backup is kept for `allMs`, daily ones for `daysMs`, monthly for `monthsMs`. */
export type BackupRetention = {
  readonly allMs: number;
  readonly daysMs: number;
  readonly monthsMs: number;
};

const RECIPIENTS_MAX = 16;
const MINUTE_MS = 60_000;
const EVERY_MS_MAX = 365 * 86_400_000;
const KEEP_MS_MAX = 100 * 365 * 86_400_000;

export function backupLocationSetting(absent: string): SettingType<string | undefined> {
  const allowed = "a directory or s3://BUCKET/PREFIX";
  const type: ValueType<string> = {
    read: (given) => {
      if (typeof given !== "string") return expectedValueError(allowed, given);
      const parsed = parseBackupLocation(given);
      return parsed.ok ? ok(given) : valueError(parsed.error);
    },
  };
  return optionalSetting(type, absent, { unit: "location", allowed });
}

export function ageRecipientsSetting(): SettingType<string[]> {
  const allowed = "public keys of age, which begin with age1";
  const recipient: ValueType<string> = {
    read: (given) => {
      if (typeof given !== "string") return expectedValueError(allowed, given);
      const problem = ageRecipientProblem(given.trim());
      return problem === null ? ok(given.trim().toLowerCase()) : valueError(problem);
    },
  };
  const list = listSetting(recipient, { allowed, max: RECIPIENTS_MAX });
  // Empty text is usually a variable that was not set, and would leave the backups in clear text.
  const read: typeof list.read = (given) =>
    typeof given === "string" && given.trim() === ""
      ? expectedValueError(allowed, given)
      : list.read(given);
  return { ...list, read };
}

export function intervalSetting(defaultValue: string): SettingType<string> {
  const allowed = "a time from 1m to 1y in m, h, d, w or y";
  const isValid = (text: string) => (parseDurationMs(text) ?? Infinity) <= EVERY_MS_MAX;
  const type = textType(allowed, (text) => isValid(text) ? text : null);
  return setting(type, defaultValue, { unit: "time", allowed });
}

export function optionalIntervalSetting(absent: string): SettingType<string | undefined> {
  const { read, unit, allowed } = intervalSetting("");
  return optionalSetting({ read }, absent, { unit, allowed });
}

export function retentionSetting(defaultValue: string): SettingType<string> {
  const allowed = "1 to 3 times, each longer than the one before";
  const type = textType(allowed, (text) => parseBackupRetention(text) === null ? null : text);
  return setting(type, defaultValue, { unit: "time", allowed });
}

export function urlSetting(absent: string): SettingType<string | undefined> {
  const type = textType(S3_URL_REQUIREMENT_TEXT, parseS3EndpointUrl);
  return optionalSetting(type, absent, { unit: "URL", allowed: S3_URL_REQUIREMENT_TEXT });
}

/** Parses a duration of at least a minute, such as `48h`. Null if `text` is not one. */
export function parseDurationMs(text: string): number | null {
  // Settings have always taken capitals.
  const ms = parseDuration(text.toLowerCase()) ?? 0;
  return ms >= MINUTE_MS && ms <= KEEP_MS_MAX ? ms : null;
}

export function parseBackupRetention(text: string): BackupRetention | null {
  const times = text.split(",").map(parseDurationMs);
  const isRising = times.every((ms, at) => ms !== null && ms > (times[at - 1] ?? 0));
  if (!isRising || times.length > 3) return null;
  const [allMs, daysMs, monthsMs] = times;
  return { allMs: allMs ?? 0, daysMs: daysMs ?? 0, monthsMs: monthsMs ?? 0 };
}
