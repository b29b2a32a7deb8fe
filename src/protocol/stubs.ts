/**
 * Creates the stubs through which routers and replicas call a replica. The target can be a Durable Object in
 * this Worker or another one, or a process on another host.
 */
import { type Configuration, replicaNames } from "../config/configuration.ts";
import type { Jurisdiction } from "../config/regions.ts";
import { type HostNetwork, RemoteReplica } from "./remote-replica.ts";
import { nameOf } from "./replica-id.ts";
import type { ReplicaName, ReplicaStub } from "./rpc.ts";

/** The methods of a `DurableObjectNamespace` that are used here. */
export interface ReplicaNamespace<Id, Stub> {
  idFromName(name: string): Id;
  get(id: Id, options?: object): Stub;
  jurisdiction?(jurisdiction: Jurisdiction): ReplicaNamespace<Id, Stub>;
}

/**
 * Restricts a namespace to a jurisdiction. Returns undefined if no jurisdiction is given, or if we are
 * running on plain workerd, which doesn't support them. We don't treat that as an error, because a local
 * cluster may run with a deployed cluster's settings.
 */
export function inJurisdiction<Id, Stub>(
  namespace: ReplicaNamespace<Id, Stub>,
  jurisdiction: Jurisdiction | undefined,
): ReplicaNamespace<Id, Stub> | undefined {
  try {
    return jurisdiction && namespace.jurisdiction?.(jurisdiction);
  } catch (error) {
    if (error instanceof Error && error.message.includes("not implemented in workerd")) return undefined;
    throw error;
  }
}

/**
 * Disables Cloudflare's automatic retries, which continue for several seconds. They would make a restarting
 * replica look slow, and could reorder calls.
 */
const NO_RETRIES = { retry: { maxRetries: 0 } } as const;

/**
 * Creates a new stub. Once a call on a stub has failed, that stub is permanently broken.
 *
 * @param locationHint The location for a replica that isn't in the configuration. Cloudflare only honors the
 *   hint on an object's very first call.
 * @param address Overrides the address that the cluster has for the replica.
 */
export type GetStub<Stub> = (replica: ReplicaName, locationHint?: string, address?: Address) => Stub;

export function stubsOf<Id, Stub>(
  objects: ReplicaNamespace<Id, Stub>,
  configuration: Configuration,
): GetStub<Stub> {
  const { cluster_id, location_hints, jurisdiction } = configuration;
  const namespace = inJurisdiction(objects, jurisdiction) ?? objects;
  const names = replicaNames(configuration);
  return (replica, locationHint = location_hints[names.indexOf(replica)]) => {
    const id = namespace.idFromName(`${cluster_id}/${replica}`);
    return namespace.get(id, locationHint === undefined ? NO_RETRIES : { ...NO_RETRIES, locationHint });
  };
}

/** Either a host's URL, or the name of a binding that exists in all of the cluster's Workers. */
export type Address = string;

/** Looks up a member's recorded address. Replicas pass a Raft ID, and routers pass a name. */
export type AddressOf = (member: string) => Address | undefined;

type Objects = ReplicaNamespace<unknown, ReplicaStub>;

/**
 * The bindings that a Worker uses to call replicas. Replicas in other Workers have additional bindings, which
 * are looked up by address.
 */
export interface ReplicaBindings {
  readonly REPLICA: Objects;
  readonly HOST_NETWORK?: HostNetwork;
}

/** Where to call a replica: a Durable Object namespace or a host's URL. */
export type Endpoint = Objects | string;

/**
 * Resolves a member's endpoint. It prefers the address recorded in the log, and falls back to the configured
 * address if there is none or it isn't usable from here. That can happen because Workers and hosts reach the
 * same replica in different ways.
 *
 * @param given Overrides both the recorded and the configured address.
 */
export type ResolveEndpoint = (member: string, given?: Address) => Endpoint;

export function createEndpointResolver(
  env: ReplicaBindings,
  configuration: Configuration,
  recorded: AddressOf,
): ResolveEndpoint {
  const { addresses, hosts } = configuration;
  const bindings = env as unknown as Readonly<Record<string, Objects>>;
  const endpointAt = (name: ReplicaName, address: Address | undefined): Endpoint | undefined => {
    if (address === undefined) return undefined;
    if (!address.includes(":")) return bindings[address];
    if (name === hosts?.own && address === addresses.get(name)) return env.REPLICA;
    const key = hosts?.keyOf(hosts.own ?? name, name);
    return env.HOST_NETWORK !== undefined && key !== undefined ? address : undefined;
  };
  return (member, given) => {
    const name = nameOf(member);
    const first = given ?? recorded(member);
    const second = given === undefined ? addresses.get(name) : undefined;
    if (first === undefined && second === undefined) {
      // Falling back to the local binding would create a second replica on this host, and the two would
      // always fail together.
      if (hosts?.own !== undefined && name !== hosts.own)
        throw new Error(`the address of ${name} is not known`);
      return env.REPLICA;
    }
    const endpoint = endpointAt(name, first) ?? endpointAt(name, second);
    if (endpoint === undefined) throw new Error(`${name} cannot be reached at ${first ?? second} from here`);
    return endpoint;
  };
}

/** Creates the function that the router uses to get a stub for a local or remote replica. */
export function replicasOf(
  env: ReplicaBindings,
  configuration: Configuration,
  recorded: AddressOf,
): GetStub<ReplicaStub> {
  const resolveEndpoint = createEndpointResolver(env, configuration, recorded);
  const getStub = stubsOf(env.REPLICA, configuration);
  const access = { network: env.HOST_NETWORK, hosts: configuration.hosts };
  return (replica, locationHint, address) => {
    const endpoint = resolveEndpoint(replica, address);
    if (endpoint === env.REPLICA) return getStub(replica, locationHint);
    return typeof endpoint === "string"
      ? new RemoteReplica(access, replica, endpoint)
      : stubsOf(endpoint, configuration)(replica, locationHint);
  };
}

/**
 * Whether Cloudflare rejected a call because the Durable Object is overloaded. Retrying immediately would
 * make that worse.
 */
export function isOverloaded(error: unknown): error is Error {
  return error instanceof Error && "overloaded" in error && error.overloaded === true;
}
