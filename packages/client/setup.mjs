// Not shipped, so the hooks do nothing in an installed copy. There, this path would lead into the user's
// project.
import "../../scripts/setup.mjs";
