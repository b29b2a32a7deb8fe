// A proving server that keeps its key loaded. It uses rapidsnark 0.1, or mzkp if MZKP is defined.
//
//     loaded-peer ZKEY WITNESS.wtns
//
// For each line on stdin, it proves the witness, and prints the proof as one line of JSON.

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char proof[1 << 13], signals[1 << 20], witness[1 << 28];

#ifdef MZKP
#include <mzkp/groth16.h>

static mzkpGroth16Pk *key;
static mclBnFr *values;

static void load(const char *path) {
  if (!mzkpGroth16Init(MCLBN_COMPILED_TIME_VAR) || !(key = mzkpGroth16LoadPkFromZkey(path))) errx(1, "no key");
  values = calloc(mzkpGroth16GetPkNumWires(key), sizeof *values);
}

static void prove(size_t size) {
  mzkpGroth16Proof made;
  size_t count = mzkpGroth16LoadWtnsBuf(values, mzkpGroth16GetPkNumWires(key), witness, size);
  if (!mzkpGroth16Prove(&made, key, values, count)) errx(1, "no proof");
  mzkpGroth16GetProofJson(proof, sizeof proof, &made);
  mzkpGroth16GetPublicJson(signals, sizeof signals, values + 1, mzkpGroth16GetPkNumPublicSignals(key));
}
#else
#include <prover.h>

static void *prover;
static char error[256];

static void load(const char *path) {
  if (rapidsnark_prover_create_zkey_file(&prover, path, error, sizeof error)) errx(1, "%s", error);
}

static void prove(size_t size) {
  unsigned long long proof_size = sizeof proof, signals_size = sizeof signals;
  if (rapidsnark_prover_prove(prover, witness, size, proof, &proof_size, signals, &signals_size, error, sizeof error))
    errx(1, "%s", error);
  proof[proof_size] = signals[signals_size] = '\0';
}
#endif

static const char *on_one_line(char *json) {
  for (char *at = json; (at = strchr(at, '\n'));) *at = ' ';
  return json;
}

int main(int count, char **arguments) {
  if (count != 3) errx(2, "usage: ZKEY WITNESS.wtns");
  FILE *file = fopen(arguments[2], "rb");
  if (!file) err(1, "%s", arguments[2]);
  size_t size = fread(witness, 1, sizeof witness, file);
  load(arguments[1]);
  while (getchar() == '\n') {
    prove(size);
    printf("{\"proof\":%s,\"public_inputs\":%s}\n", on_one_line(proof), on_one_line(signals));
    fflush(stdout);
  }
}
