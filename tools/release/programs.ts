/** Runs the programs that pack a release. */

/** Returns the standard output. Throws if the program is missing or fails. */
export async function run(program: string, options: Deno.CommandOptions): Promise<string> {
  try {
    const { success, stdout, stderr } = await new Deno.Command(program, options).output();
    if (success) return new TextDecoder().decode(stdout);
    throw new Error(`${program} failed: ${new TextDecoder().decode(stderr).trim()}`);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Error(`Cannot run ${program}, which a release needs; install it.`);
  }
}
