/**
 * Lists token names and roles for operators. The list is read-only, because new secrets shouldn't pass
 * through a browser.
 */
import { useQuery } from "../../live/query.ts";
import { client } from "../../live/session.ts";
import { dayAndClock } from "../../model/format.ts";
import { Failure, Loading, Panel } from "../basics.tsx";

export function Tokens() {
  const { answer, reload } = useQuery("tokens", (signal) =>
    client.peek().tokens.list({ signal, retry_for_ms: 0 }),
  );
  const { value, error, stale } = answer.value;
  return (
    <Panel title="Tokens">
      {error !== undefined && <Failure error={error} retry={reload} />}
      {value === undefined && error === undefined && <Loading />}
      {value !== undefined && (
        <table class={stale ? "stale" : undefined}>
          <thead>
            <tr>
              <th>Name</th>
              <th>Role</th>
              <th>Stored in</th>
            </tr>
          </thead>
          <tbody>
            {value.items.map(({ name, role, circuits, expires, source, hosts }, nth) => (
              <tr key={`${name} ${nth}`}>
                <td>
                  {name} {expires !== undefined && <small>until {dayAndClock(Date.parse(expires))}</small>}
                </td>
                <td>
                  {role} {circuits !== undefined && <small>limited to {circuits.join(", ")}</small>}
                </td>
                <td>
                  {source === "cluster" ? "the cluster" : "TROIKA_TOKENS"}
                  {hosts !== undefined && <small> on {hosts.join(", ")}</small>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {value?.unchecked_hosts?.map(({ host, reason }) => (
        <p key={host}>
          This list omits any tokens that exist only on {host}: {reason}.
        </p>
      ))}
      <p class="muted">
        <code>troika token</code> creates, rotates and revokes them.
      </p>
    </Panel>
  );
}
