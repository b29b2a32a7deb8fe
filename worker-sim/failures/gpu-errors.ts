/**
 * Recognizes GPU errors in a prover's output. CUDA reports each error by its description, by its name in the
 * driver API (`CUDA_ERROR_NO_DEVICE`), or by its name in the runtime API (`cudaErrorNoDevice`).
 */

/** Matches these descriptions, and these error names in both of CUDA's spellings. */
function cudaErrors(names: readonly string[], descriptions: readonly string[]): RegExp {
  const spellings = names.map((name) => `CUDA_?Error_?${name.replaceAll("_", "_?")}\\b`);
  return new RegExp([...spellings, ...descriptions].join("|"), "i");
}

/** Matches the errors of a missing, busy, broken or unsuitable GPU or driver. No input can cause them. */
export const UNUSABLE_GPU: RegExp = cudaErrors(
  [
    "NO_DEVICE",
    "INVALID_DEVICE",
    "DEVICES?_UNAVAILABLE",
    "DEVICE_NOT_LICENSED",
    "INSUFFICIENT_DRIVER",
    "CALL_REQUIRES_NEWER_DRIVER",
    "STUB_LIBRARY",
    "INITIALIZATION_ERROR",
    "SYSTEM_NOT_READY",
    "SYSTEM_DRIVER_MISMATCH",
    "COMPAT_NOT_SUPPORTED_ON_DEVICE",
    "NO_BINARY_FOR_GPU",
    "NO_KERNEL_IMAGE_FOR_DEVICE",
    "INVALID_DEVICE_FUNCTION",
    "INVALID_(?:KERNEL_)?IMAGE",
    "UNSUPPORTED_PTX_VERSION",
    "JIT_COMPILER_NOT_FOUND",
    "(?:ECC|NVLINK)_UNCORRECTABLE",
    "MPS_(?:CONNECTION_FAILED|RPC_FAILURE|SERVER_NOT_READY|MAX_\\w+_REACHED)",
  ],
  [
    "no CUDA.{0,10}(?:device|GPU)",
    "no NVIDIA driver",
    "invalid device (?:ordinal|function)",
    "CUDA-capable device.{0,12} busy or unavailable",
    "CUDA driver (?:version is insufficient|is a stub library)",
    "CUDA (?:error|driver):? initialization (?:error|failed)",
    "requires a newer CUDA driver",
    "unsupported display driver / cuda driver combination",
    "Driver/library version mismatch",
    "forward compatibility was attempted",
    "libcuda\\.so[.\\d]*: cannot open",
    'Unable to dynamically load the "cuda" shared library',
    "no kernel image is available",
    "device kernel image is invalid",
    "PTX was compiled with an unsupported toolchain",
    "PTX JIT compiler library not found",
    "uncorrectable (?:ECC|NVLink) error",
    "GPU (?:is lost|has fallen off the bus)",
    // ICICLE's error for a back end that it couldn't load.
    "\\bInvalidDevice\\b",
  ],
);

/**
 * Matches the errors after which every CUDA call of the same process fails. An input may have caused them, so
 * they don't show whose fault the failure is.
 */
export const DEAD_CONTEXT: RegExp = cudaErrors(
  [
    "ILLEGAL_(?:ADDRESS|INSTRUCTION)",
    "MISALIGNED_ADDRESS",
    "INVALID_(?:ADDRESS_SPACE|PC)",
    "HARDWARE_STACK_ERROR",
    "LAUNCH_(?:FAILED|FAILURE|TIMEOUT)",
    "ASSERT",
  ],
  [
    "an illegal (?:memory access|instruction) was encountered",
    "CUDA error: misaligned address",
    "hardware stack error",
    "unspecified launch failure",
    "the launch timed out and was terminated",
    "device-side assert triggered",
  ],
);
