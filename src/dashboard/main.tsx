/** The dashboard's entry point. */
import { render } from "preact";
import { addressFault } from "../api/address-fault.ts";
import { Frame } from "./frame.tsx";
import { listenToKeys } from "./keys.ts";
import { startFollowing } from "./live/events.ts";
import { startPolling } from "./live/overview.ts";
import { startLoadingSession } from "./live/permission.ts";
import { API } from "./live/session.ts";
import { dropControls } from "./plain-text.ts";
import { applyTheme } from "./theme.ts";

dropControls();
applyTheme();
const fault = addressFault([API]);
if (fault === undefined) {
  startPolling();
  startFollowing();
  startLoadingSession();
  listenToKeys();
  render(<Frame />, document.body);
} else {
  render(
    <main>
      <div class="sign-in" role="alert">
        <h1>This address isn't safe for a token</h1>
        <p>The address of this page {fault}.</p>
      </div>
    </main>,
    document.body,
  );
}
