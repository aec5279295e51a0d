/** Keeps the profile of a long-running command current, from its file and from the cluster. */

import type { Context } from "../context.ts";
import { type ProfileUpdateOptions, updateProfile } from "./profile_update.ts";
import { type Profile, Profiles } from "./profiles.ts";

export class FollowedProfile {
  readonly #context: Context;
  #newest: Profile;
  /** The content of the file as JSON. It is older than `#newest` if the file cannot be written. */
  #stored: string;

  constructor(context: Context, profile: Profile) {
    this.#context = context;
    this.#newest = profile;
    this.#stored = JSON.stringify(profile);
  }

  read(): Profile {
    const read = new Profiles(this.#context).read(this.#newest.name);
    // After a login to another cluster under this name, the token is not for our nodes.
    if (!read.ok || read.value.origin !== this.#newest.origin) return this.#newest;
    const text = JSON.stringify(read.value);
    if (text !== this.#stored) [this.#stored, this.#newest] = [text, read.value];
    return this.#newest;
  }

  async update(options: ProfileUpdateOptions): Promise<void> {
    const profile = this.read();
    const updated = await updateProfile(this.#context, profile, options);
    if (this.#newest === profile) this.#newest = updated;
  }
}
