/**
 * How the router and the other replicas reach a replica: as a Durable Object of this Worker or of another one, or in a process on
 * another host.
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
 * Returns undefined without a jurisdiction, and on workerd, which has none, because a local cluster runs with the
 * variables of a deployed one.
 */
export function within<Id, Stub>(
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

/** The platform would repeat a failed call for seconds. A replica that restarts would then look slow, and calls would overtake each other. */
const NO_RETRIES = { retry: { maxRetries: 0 } } as const;

/**
 * Makes a new stub: one whose call has failed stays broken.
 *
 * @param location_hint for a replica that is not among the configured ones. The platform looks at a hint only in the first call
 *   that an object ever gets
 * @param address where the replica is, if it is not where the group knows it
 */
export type GetStub<Stub> = (replica: ReplicaName, location_hint?: string, address?: Address) => Stub;

export function stubsOf<Id, Stub>(
  objects: ReplicaNamespace<Id, Stub>,
  configuration: Configuration,
): GetStub<Stub> {
  const { cluster_id, location_hints, jurisdiction } = configuration;
  const namespace = within(objects, jurisdiction) ?? objects;
  const names = replicaNames(configuration);
  return (replica, location_hint = location_hints[names.indexOf(replica)]) => {
    const id = namespace.idFromName(`${cluster_id}/${replica}`);
    return namespace.get(
      id,
      location_hint === undefined ? NO_RETRIES : { ...NO_RETRIES, locationHint: location_hint },
    );
  };
}

/** The URL of a host, or the name of a binding in each Worker of the group. */
export type Address = string;

/** The address that the group has recorded of a member, by its Raft identity or, in the router, by its name. */
export type AddressOf = (member: string) => Address | undefined;

type Objects = ReplicaNamespace<unknown, ReplicaStub>;

/** What a Worker can call. Replicas in other Workers are reached through more bindings, which their addresses name. */
export interface ReplicaBindings {
  readonly REPLICA: Objects;
  readonly HOST_NETWORK?: HostNetwork;
}

/** Where a replica can be called: a class of objects, or the URL of a host. */
export type Place = Objects | string;

/**
 * Finds the place of a member. An address of the configuration counts where none is recorded, and where the recorded one cannot be
 * reached from here: a Worker and a host reach the same replica in different ways.
 *
 * @param given is used instead of both
 */
export type FindPlace = (member: string, given?: Address) => Place;

export function placesOf(env: ReplicaBindings, configuration: Configuration, recorded: AddressOf): FindPlace {
  const { addresses, hosts } = configuration;
  const bindings = env as unknown as Readonly<Record<string, Objects>>;
  const placeAt = (name: ReplicaName, address: Address | undefined): Place | undefined => {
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
      // This process would create another replica, which fails together with its own.
      if (hosts?.own !== undefined && name !== hosts.own)
        throw new Error(`the address of ${name} is not known`);
      return env.REPLICA;
    }
    const place = placeAt(name, first) ?? placeAt(name, second);
    if (place === undefined) throw new Error(`${name} cannot be reached at ${first ?? second} from here`);
    return place;
  };
}

/** Returns the replicas as the router calls them. */
export function replicasOf(
  env: ReplicaBindings,
  configuration: Configuration,
  recorded: AddressOf,
): GetStub<ReplicaStub> {
  const findPlace = placesOf(env, configuration, recorded);
  const getStub = stubsOf(env.REPLICA, configuration);
  const access = { network: env.HOST_NETWORK, hosts: configuration.hosts };
  return (replica, location_hint, address) => {
    const place = findPlace(replica, address);
    if (place === env.REPLICA) return getStub(replica, location_hint);
    return typeof place === "string"
      ? new RemoteReplica(access, replica, place)
      : stubsOf(place, configuration)(replica, location_hint);
  };
}

/** The platform says that the object has more calls than it can take. To call again at once would make that worse. */
export function isOverloaded(error: unknown): error is Error {
  return error instanceof Error && "overloaded" in error && error.overloaded === true;
}
