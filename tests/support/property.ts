/** fast-check with a fixed seed, so that a run repeats. `PROPERTY_SEED` chooses other cases. */

import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(Deno.env.get("PROPERTY_SEED") || 1) });

export { fc };
