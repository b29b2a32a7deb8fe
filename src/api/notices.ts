/** The title of the `not-finalized` finding, which the installer and `troika deploy` also print. */
export const NOT_FINALIZED =
  "the upgrade is not finalized, so the newest features are disabled and you can still roll back to 0.18.0. Once all replicas run this release, run `troika cluster finalize`";
