/** Short names of commands, which are common in shells and other stores. */

export const ALIASES: Readonly<Record<string, string>> = {
  set: "put",
  ls: "list",
  rm: "delete",
  del: "delete",
};
