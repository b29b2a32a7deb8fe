/** The dashboard's entry point. */
import { render } from "preact";
import { Frame } from "./frame.tsx";
import { listenToKeys } from "./keys.ts";
import { startFollowing } from "./live/events.ts";
import { startPolling } from "./live/overview.ts";
import { startLoadingSession } from "./live/permission.ts";
import { dropControls } from "./plain-text.ts";
import { applyTheme } from "./theme.ts";

dropControls();
applyTheme();
startPolling();
startFollowing();
startLoadingSession();
listenToKeys();
render(<Frame />, document.body);
