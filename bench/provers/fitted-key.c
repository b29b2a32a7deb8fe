// Appends the large sections of a fitted key to PREFIX.zkey, and its witness to PREFIX.wtns. fitted-key.ts compiles and runs it.
// It prints the discrete logarithms of the proof's MSMs: A, B, and C plus H. Its arithmetic shares nothing with the prover's.
//
// usage: fitted-key PREFIX LOG_DOMAIN CONSTRAINTS TERMS_PER_SIDE PERCENT_OF_LONG_SIGNALS PADDING_TERMS < POINTS

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef uint64_t u64;
typedef unsigned __int128 u128;
/** An element of BN254's scalar field, in Montgomery form with R = 2^256. */
typedef struct { u64 limbs[4]; } Fr;

/** The input has this many points of G1, and then of G2. Point i is FIRST_LOGARITHM * 3^i times the generator. */
enum { DISTINCT_POINTS = 16381, FIRST_LOGARITHM = 1234567, TERM_BYTES = 44 };
enum { TERMS = 4, A = 5, B1 = 6, B2 = 7, C = 8, H = 9, CONTRIBUTIONS = 10 };

static const Fr ORDER = {{0x43e1f593f0000001, 0x2833e84879b97091, 0xb85045b68181585d, 0x30644e72e131a029}}, ZERO;
static const u64 MINUS_INVERSE = 0xc2e1f593efffffff;
static Fr R_SQUARED, ONE, *logarithms;
static char g1[DISTINCT_POINTS][64], g2[DISTINCT_POINTS][128], zeros[128];

static inline Fr difference(Fr a, Fr b, u64 *borrow) {
  *borrow = 0;
  for (int i = 0; i < 4; i++) {
    u128 limb = (u128)a.limbs[i] - b.limbs[i] - *borrow;
    a.limbs[i] = limb;
    *borrow = (limb >> 64) & 1;
  }
  return a;
}

static inline Fr reduce(Fr a) {
  u64 borrow;
  Fr less = difference(a, ORDER, &borrow);
  for (int i = 0; i < 4; i++) less.limbs[i] ^= (less.limbs[i] ^ a.limbs[i]) & -borrow;
  return less;
}

static inline Fr add(Fr a, Fr b) {
  u128 sum = 0;
  for (int i = 0; i < 4; i++, sum >>= 64) a.limbs[i] = sum += (u128)a.limbs[i] + b.limbs[i];
  return reduce(a);
}

static inline Fr subtract(Fr a, Fr b) {
  u64 borrow;
  return add(a, difference(ORDER, b, &borrow));
}

static inline Fr multiply(Fr a, Fr b) {
  Fr t = ZERO;
  for (int i = 0; i < 4; i++) {
    u128 product = (u128)a.limbs[0] * b.limbs[i] + t.limbs[0];
    u64 quotient = (u64)product * MINUS_INVERSE;
    u128 reduced = (u128)quotient * ORDER.limbs[0] + (u64)product;
    for (int j = 1; j < 4; j++) {
      product = (u128)a.limbs[j] * b.limbs[i] + t.limbs[j] + (u64)(product >> 64);
      t.limbs[j - 1] = reduced = (u128)quotient * ORDER.limbs[j] + (u64)product + (u64)(reduced >> 64);
    }
    t.limbs[3] = (u64)(product >> 64) + (u64)(reduced >> 64);
  }
  return reduce(t);
}

static Fr from_integer(u64 n) { return multiply((Fr){{n}}, R_SQUARED); }
static Fr plain(Fr a) { return multiply(a, (Fr){{1}}); }

/** Raises `base` to the power `exponent >> shift`. */
static Fr power(Fr base, Fr exponent, int shift) {
  Fr result = ONE;
  for (int bit = 255; bit >= shift; bit--) {
    result = multiply(result, result);
    if (exponent.limbs[bit / 64] >> (bit % 64) & 1) result = multiply(result, base);
  }
  return result;
}

static Fr invert(Fr a) {
  Fr exponent = ORDER;
  exponent.limbs[0] -= 2;
  return power(a, exponent, 0);
}

/** Marsaglia's xorshift, with a fixed seed. */
static u64 random_word(void) {
  static u64 state = 88172645463325252;
  state ^= state << 13;
  state ^= state >> 7;
  return state ^= state << 17;
}

static Fr random_element(void) {
  Fr a;
  for (int i = 0; i < 4; i++) a.limbs[i] = random_word() >> (i == 3 ? 2 : 0);
  return reduce(a);
}

static void require(int condition, const char *what) {
  if (condition) return;
  perror(what);
  exit(1);
}

static Fr *elements(size_t count) {
  Fr *array = calloc(count, sizeof(Fr));
  require(array != NULL, "calloc");
  return array;
}

static Fr *powers(Fr first, Fr base, size_t count) {
  Fr *array = elements(count);
  for (size_t i = 0; i < count; i++) array[i] = i ? multiply(array[i - 1], base) : first;
  return array;
}

/** An FFT by decimation in frequency, whose output is in bit-reversed order. */
static void fft_to_reversed(Fr *x, size_t n, const Fr *roots, size_t step) {
  if (n < 2) return;
  for (size_t i = 0; i < n / 2; i++) {
    Fr a = x[i], b = x[i + n / 2];
    x[i] = add(a, b);
    x[i + n / 2] = multiply(subtract(a, b), roots[i * step]);
  }
  for (int half = 0; half < 2; half++) fft_to_reversed(x + half * n / 2, n / 2, roots, 2 * step);
}

/** An FFT by decimation in time, whose input is in bit-reversed order. */
static void fft_from_reversed(Fr *x, size_t n, const Fr *roots, size_t step) {
  if (n < 2) return;
  for (int half = 0; half < 2; half++) fft_from_reversed(x + half * n / 2, n / 2, roots, 2 * step);
  for (size_t i = 0; i < n / 2; i++) {
    Fr a = x[i], b = multiply(x[i + n / 2], roots[i * step]);
    x[i] = add(a, b);
    x[i + n / 2] = subtract(a, b);
  }
}

/** Returns A·B − C on the coset, from the values of A and B on the domain. Overwrites both. */
static Fr *quotient(Fr *a, Fr *b, int log_domain) {
  size_t n = (size_t)1 << log_domain;
  Fr *c = elements(n), *polynomials[] = {a, b, c};
  for (size_t i = 0; i < n; i++) c[i] = multiply(a[i], b[i]);
  Fr g = power(from_integer(5), ORDER, log_domain + 1), root = multiply(g, g);
  Fr *roots = powers(ONE, root, n / 2), *inverse_roots = powers(ONE, invert(root), n / 2);
  Fr *shifts = powers(invert(from_integer(n)), g, n);
  for (int p = 0; p < 3; p++) {
    fft_to_reversed(polynomials[p], n, inverse_roots, 1);
    for (size_t i = 0, reversed = 0; i < n; i++) {
      polynomials[p][i] = multiply(polynomials[p][i], shifts[reversed]);
      size_t bit = n >> 1;
      for (; reversed & bit; bit >>= 1) reversed ^= bit;
      reversed |= bit;
    }
    fft_from_reversed(polynomials[p], n, roots, 1);
  }
  for (size_t i = 0; i < n; i++) c[i] = subtract(multiply(a[i], b[i]), c[i]);
  return c;
}

static FILE *open_at_end(const char *prefix, const char *ending) {
  char path[4096];
  snprintf(path, sizeof path, "%s.%s", prefix, ending);
  FILE *file = fopen(path, "r+");
  require(file != NULL && fseek(file, 0, SEEK_END) == 0, path);
  return file;
}

static void begin_section(FILE *key, uint32_t id, u64 bytes) {
  fwrite(&id, 4, 1, key);
  fwrite(&bytes, 8, 1, key);
}

/** Writes random terms, and adds their values to `sides`. The padding terms have the coefficient 0, and are a hole in the file. */
static void write_terms(FILE *key, const Fr *witness, size_t constraints, double per_side, size_t padding, Fr *sides[2]) {
  Fr coefficients[64], stored[64];
  for (int i = 0; i < 64; i++) {
    coefficients[i] = i < 32 ? ONE : i < 48 ? subtract(ZERO, ONE) : random_element();
    stored[i] = multiply(coefficients[i], R_SQUARED);
  }
  uint32_t count = padding + 2 * (size_t)(constraints * per_side);
  begin_section(key, TERMS, 4 + (u64)TERM_BYTES * count);
  fwrite(&count, 4, 1, key);
  require(fseek(key, TERM_BYTES * padding, SEEK_CUR) == 0, "fseek");
  for (size_t row = 0; row < constraints; row++) {
    for (int side = 0; side < 2; side++) {
      for (size_t term = row * per_side; term < (size_t)((row + 1) * per_side); term++) {
        uint32_t signal = (row + random_word() % 4096) % constraints, choice = random_word() >> 30 & 63;
        fwrite((uint32_t[]){side, row, signal}, 12, 1, key);
        fwrite(&stored[choice], 32, 1, key);
        sides[side][row] = add(sides[side][row], multiply(coefficients[choice], witness[signal]));
      }
    }
  }
}

/** Writes a section in which `percent` of the points are finite. Returns the discrete logarithm of its MSM with `scalars`. */
static Fr write_points(FILE *key, int id, const Fr *scalars, size_t count, unsigned percent, size_t offset) {
  size_t bytes = id == B2 ? 128 : 64;
  Fr sum = ZERO;
  begin_section(key, id, count * bytes);
  for (size_t i = 0; i < count; i++) {
    size_t point = (i + offset) % DISTINCT_POINTS;
    int is_finite = ((i * 2654435761u + offset) >> 9) % 100 < percent;
    fwrite(!is_finite ? zeros : id == B2 ? g2[point] : g1[point], bytes, 1, key);
    if (is_finite) sum = add(sum, multiply(scalars[i], logarithms[point]));
  }
  return sum;
}

static void print(Fr a) {
  printf("0x");
  for (int i = 3; i >= 0; i--) printf("%016" PRIx64, plain(a).limbs[i]);
  printf("\n");
}

int main(int argc, char **argv) {
  require(argc == 7 && fread(g1, sizeof g1, 1, stdin) && fread(g2, sizeof g2, 1, stdin), "arguments and points");
  int log_domain = atoi(argv[2]);
  size_t domain = (size_t)1 << log_domain, signals = atol(argv[3]), percent_long = atol(argv[5]);
  R_SQUARED = (Fr){{1}};
  for (int i = 0; i < 512; i++) R_SQUARED = add(R_SQUARED, R_SQUARED);
  ONE = from_integer(1);
  logarithms = powers(from_integer(FIRST_LOGARITHM), from_integer(3), DISTINCT_POINTS);

  FILE *key = open_at_end(argv[1], "zkey"), *witness_file = open_at_end(argv[1], "wtns");
  Fr *witness = elements(signals), *sides[] = {elements(domain), elements(domain)};
  for (size_t i = 0; i < signals; i++) {
    // The constant and the one public signal are 1.
    if (i < 2) witness[i] = ONE;
    else if (random_word() % 100 < percent_long) witness[i] = random_element();
    else witness[i] = random_word() >> 40 & 1 ? ONE : ZERO;
    Fr value = plain(witness[i]);
    fwrite(&value, 32, 1, witness_file);
  }
  write_terms(key, witness, signals, atof(argv[4]), atol(argv[6]), sides);
  print(write_points(key, A, witness, signals, 90, 11));
  write_points(key, B1, witness, signals, 60, 2200);
  print(write_points(key, B2, witness, signals, 60, 2200));
  Fr c = write_points(key, C, witness + 2, signals - 2, 100, 5000);
  print(add(c, write_points(key, H, quotient(sides[0], sides[1], log_domain), domain, 100, 9000)));
  // The last section has the circuit's hash, and no contributions.
  begin_section(key, CONTRIBUTIONS, 68);
  fwrite(zeros, 68, 1, key);
  require(!ferror(key) && !ferror(witness_file) && fclose(key) == 0 && fclose(witness_file) == 0, "write");
}
