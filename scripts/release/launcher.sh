#!/bin/sh
# Runs Troika with the Node bundled in the release archive. PATH is unchanged, so provers keep using their own
# Node.

# Prints this version's installation directory, or fails with an explanation.
troika_directory() {
  self=$0
  if [ -L "$self" ]; then self=$(readlink -f "$self"); fi
  case $self in /*) ;; *) self=./$self ;; esac
  if ! cd -P "${self%/*}/../lib/@DIRECTORY@" 2>/dev/null; then
    echo "troika: Cannot open ${self%/*}/../lib/@DIRECTORY@. Unpack the release archive again." >&2
    return 1
  fi
  # With this variable, glibc lists a program's libraries instead of running it.
  { libraries=$(LD_TRACE_LOADED_OBJECTS=1 bin/node --version 2>&1); } 2>/dev/null
  case $libraries in
    *"not found"*) ;;
    *libc.so.6*) pwd; return ;;
  esac
  libc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || libc="no glibc"
  case "$(uname -m) $libc $libraries" in
    *"not found"*) ;;
    "@MACHINE@ glibc "*)
      echo "troika: Cannot run $PWD/bin/node. Unpack the release archive again, on a file system that allows programs." >&2
      return 1 ;;
  esac
  missing=$(echo "$libraries" | sed -n 's/^[[:space:]]*\([^ ]*\) => not found$/, and \1 is missing/p' | tr -d '\n')
  echo "troika: This archive needs Linux on @MACHINE@ with glibc 2.28 or later, but this is $(uname -sm) with $libc$missing." >&2
  return 1
}

troika_home=$(troika_directory) || exit
exec "$troika_home/bin/node" "$troika_home/cli/@COMMAND@.js" "$@"
