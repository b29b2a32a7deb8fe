/** The layout shared by all views: navigation, search, cluster status, notices and dialogs. */

import { effect, useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { addShortcuts } from "./keys.ts";
import { failure, isDozing, overview, paused, staleSince } from "./live/overview.ts";
import { isLoadingPermissions, permissions } from "./live/permission.ts";
import { tokenRefused } from "./live/session.ts";
import { verdict } from "./live/verdict.ts";
import { moment } from "./model/format.ts";
import { Confirmation } from "./parts/dialog.tsx";
import { Icon, type IconName } from "./parts/icon.tsx";
import { Notices } from "./parts/notices.tsx";
import { Search } from "./parts/search.tsx";
import { Shortcuts } from "./parts/shortcuts.tsx";
import { Account, SignIn } from "./parts/sign-in.tsx";
import { href, navigate, route, type ViewName } from "./routes.ts";
import { switchTheme, theme } from "./theme.ts";
import { View } from "./view.tsx";

/** build.ts defines this constant. */
declare const VERSION: string;

interface Entry {
  readonly view: ViewName;
  readonly title: string;
  readonly icon: IconName;
  readonly key: string;
}

const entries: readonly Entry[] = [
  { view: "overview", title: "Overview", icon: "overview", key: "g o" },
  { view: "tasks", title: "Tasks", icon: "tasks", key: "g t" },
  { view: "circuits", title: "Circuits", icon: "circuits", key: "g i" },
  { view: "files", title: "Files", icon: "files", key: "g f" },
  { view: "provers", title: "Workers", icon: "provers", key: "g p" },
  { view: "cluster", title: "Cluster", icon: "cluster", key: "g c" },
  { view: "log", title: "Log", icon: "log", key: "g l" },
];

function togglePause(): void {
  paused.value = !paused.value;
}

function Navigation() {
  const { view } = route.value;
  return (
    <nav aria-label="Views">
      {entries.map(({ view: to, title, icon }) => (
        <a key={to} href={href(to)} aria-current={to === view ? "page" : undefined}>
          <Icon name={icon} />
          <span>{title}</span>
        </a>
      ))}
    </nav>
  );
}

/** A button that shows whether updates are live, idle or paused, and toggles pausing. */
function Liveness() {
  const [word, tone] = paused.value
    ? ["Paused", "muted"]
    : failure.value !== undefined
      ? ["Offline", "failed"]
      : isDozing.value
        ? ["Idle", "muted"]
        : ["Live", "done"];
  if (tokenRefused.value) return null;
  return (
    <button
      type="button"
      class={`liveness ${tone}`}
      aria-pressed={paused.value}
      title={paused.value ? "Resume updates" : "Pause updates"}
      onClick={togglePause}
    >
      <i />
      <span>{word}</span>
    </button>
  );
}

/**
 * Shows a banner when the cluster needs attention. The overview doesn't get one, because it has its own, more
 * detailed status.
 */
function StatusBanner() {
  const { mood, headline, detail, also } = verdict.value;
  if (route.value.view === "overview" || mood === "good") return null;
  return (
    <a class={`banner ${mood}`} href={href("overview")}>
      <strong>{headline}</strong> <span>{detail}</span> {also && <strong>{also.headline}</strong>}
    </a>
  );
}

/** Shows how old the page's data is, unless it is current. After a failed refresh, the verdict says that. */
function AgeBanner() {
  const since = staleSince.value;
  if (since === undefined || failure.value !== undefined) return null;
  return (
    <p class="banner muted">
      As of {moment(since, Date.now())}.{" "}
      {paused.value ? "Updates are paused." : "The cluster is idle, so this page refreshes less often."}
    </p>
  );
}

function VersionBanner() {
  const version = overview.value?.version;
  if (version === undefined || version === VERSION) return null;
  return (
    <p class="banner busy">
      <strong>The cluster is now running Troika {version}.</strong>{" "}
      <button type="button" class="link" onClick={() => location.reload()}>
        Reload this page
      </button>
    </p>
  );
}

export function Frame() {
  const help = useSignal(false);
  useEffect(() => {
    help.value = false;
  }, [tokenRefused.value]);
  useEffect(() => {
    const removeShortcuts = addShortcuts(
      ...entries.map(({ view, title, key }) => ({ keys: key, what: title, run: () => navigate(href(view)) })),
      { keys: "n", what: "New task", run: () => navigate(href("submit")) },
      { keys: "/", what: "Find", run: () => document.getElementById("search")?.focus() },
      { keys: "p", what: "Pause or resume updates", run: togglePause },
      { keys: "t", what: "Switch between the dark and light themes", run: switchTheme },
      {
        keys: "?",
        what: "All shortcuts",
        run: () => {
          help.value = true;
        },
      },
    );
    const stopTitleEffect = effect(() => {
      const { view, id } = route.value;
      const title = entries.find((entry) => entry.view === view)?.title ?? "New task";
      document.title = tokenRefused.value
        ? "Sign in · Troika"
        : `${verdict.value.headline} · ${id ?? title} · Troika`;
    });
    return () => {
      removeShortcuts();
      stopTitleEffect();
    };
  }, []);
  return (
    <>
      <button type="button" class="skip" onClick={() => document.getElementById("main")?.focus()}>
        Skip to content
      </button>
      <Account />
      <header class="bar">
        <a class="brand" href={href("overview")}>
          troika
        </a>
        <Navigation />
        <Search key={tokenRefused.value} />
        <Liveness />
        <button
          type="button"
          class="quiet"
          aria-label={theme() === "dark" ? "Use the light theme" : "Use the dark theme"}
          onClick={switchTheme}
        >
          <Icon name={theme() === "dark" ? "sun" : "moon"} />
        </button>
        {(permissions.value.may("submitter") || isLoadingPermissions.value) && (
          <a class="button primary" href={href("submit")}>
            <Icon name="plus" />
            <span>New task</span>
          </a>
        )}
      </header>
      <aside aria-label="Cluster status">
        <VersionBanner />
        {!tokenRefused.value && <StatusBanner />}
        {!tokenRefused.value && <AgeBanner />}
      </aside>
      <main id="main" tabIndex={-1}>
        {tokenRefused.value ? <SignIn /> : <View />}
      </main>
      <Notices />
      <Confirmation />
      {help.value && (
        <Shortcuts
          close={() => {
            help.value = false;
          }}
        />
      )}
    </>
  );
}
