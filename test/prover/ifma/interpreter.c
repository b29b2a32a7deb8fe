// Interprets the IFMA kernel's machine code, so that the tests can run it on any CPU. It knows only the
// instructions and addressing modes that prover/common/ifma/encoding.ts emits. It aborts on any other, and if an
// access leaves the WebAssembly memory or the stack.

#include <emmintrin.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { RAX, RCX, RDX, RBX, RSP, RBP, RSI, RDI, R8, R9 };
enum {
  LANES = 8,
  // The memory ends this far above the limit that a routine receives (x64-generator.ts).
  REACH = 4096,
  STACK_BYTES = 4096,
};
static const uint64_t LOW_52 = (1ull << 52) - 1;

typedef union {
  uint64_t words[LANES];
  double doubles[LANES];
} Vector;

typedef struct {
  const uint8_t *next;
  uint64_t general[16];
  Vector vectors[32];
  // The outcome of the last comparison.
  int is_below, is_above;
  uint64_t memory, memory_bytes, stack;
} Cpu;

// A decoded ModRM byte. `other` is a register, or the base of an address if `is_memory` is set.
typedef struct {
  int reg, other, is_memory;
  int32_t displacement;
} Operands;

static _Noreturn void fail(const char *reason) {
  fprintf(stderr, "IFMA interpreter: %s\n", reason);
  abort();
}

static uint8_t read_byte(Cpu *cpu) { return *cpu->next++; }

static int32_t read_int32(Cpu *cpu) {
  int32_t value;
  memcpy(&value, cpu->next, sizeof value);
  cpu->next += sizeof value;
  return value;
}

// The last two arguments are the upper bits of the register numbers, which the instruction's prefix holds.
static Operands read_operands(Cpu *cpu, int reg_high, int other_high) {
  uint8_t mod_rm = read_byte(cpu);
  Operands operands = {(mod_rm >> 3 & 7) | reg_high, (mod_rm & 7) | other_high, mod_rm >> 6 != 3, 0};
  if (!operands.is_memory) return operands;
  if (mod_rm >> 6 != 2 || ((mod_rm & 7) == RSP && read_byte(cpu) != 0x24)) fail("unknown addressing mode");
  operands.displacement = read_int32(cpu);
  return operands;
}

static void *locate(const Cpu *cpu, int base, int32_t displacement, uint64_t bytes) {
  int is_stack = base == RSP || base == RBP;
  uint64_t address = cpu->general[base] + displacement;
  uint64_t offset = address - (is_stack ? cpu->stack : cpu->memory);
  if (offset > (is_stack ? STACK_BYTES : cpu->memory_bytes) - bytes) fail("an access is out of bounds");
  return (void *)address;
}

static void load(const Cpu *cpu, Operands from, void *to, uint64_t bytes) {
  memcpy(to, locate(cpu, from.other, from.displacement, bytes), bytes);
}

static void store(const Cpu *cpu, Operands to, const void *from, uint64_t bytes) {
  if (!to.is_memory) fail("a store has no address");
  memcpy(locate(cpu, to.other, to.displacement, bytes), from, bytes);
}

static void push(Cpu *cpu, uint64_t value) {
  cpu->general[RSP] -= 8;
  memcpy(locate(cpu, RSP, 0, 8), &value, 8);
}

static uint64_t pop(Cpu *cpu) {
  uint64_t value;
  memcpy(&value, locate(cpu, RSP, 0, 8), 8);
  cpu->general[RSP] += 8;
  return value;
}

// Each vector instruction's opcode map, followed by its opcode.
enum {
  VMULPD = 0x159,
  VPUNPCKLQDQ = 0x16c,
  VPUNPCKHQDQ = 0x16d,
  VMOVDQU64 = 0x16f,
  VPSRAQ = 0x172,
  VPSLLQ_OR_VPSRLQ = 0x173,
  VCVTPD2QQ = 0x17b,
  VMOVDQU64_STORE = 0x17f,
  VPADDQ = 0x1d4,
  VPANDQ = 0x1db,
  VCVTQQ2PD = 0x1e6,
  VPXORQ = 0x1ef,
  VPSUBQ = 0x1fb,
  VPMULLQ = 0x240,
  VPBROADCASTQ = 0x259,
  VBROADCASTI32X4 = 0x25a,
  VBROADCASTI64X4 = 0x25b,
  VPMADD52LUQ = 0x2b4,
  VPMADD52HUQ = 0x2b5,
  VPTERNLOGQ = 0x325,
  VINSERTI32X4 = 0x338,
  VEXTRACTI32X4 = 0x339,
  VINSERTI64X4 = 0x33a,
  VEXTRACTI64X4 = 0x33b,
};

// Returns how many lanes an instruction reads from memory or writes to it.
static int lanes_of(int opcode) {
  switch (opcode) {
    case VPBROADCASTQ: return 1;
    case VBROADCASTI32X4: case VINSERTI32X4: case VEXTRACTI32X4: return 2;
    case VBROADCASTI64X4: case VINSERTI64X4: case VEXTRACTI64X4: return 4;
    default: return LANES;
  }
}

// Applies the function whose truth table is `table` to each bit of the three words.
static uint64_t ternary(uint8_t table, uint64_t a, uint64_t b, uint64_t c) {
  uint64_t result = 0;
  for (int row = 0; row < 8; row++)
    if (table >> row & 1) result |= (row & 4 ? a : ~a) & (row & 2 ? b : ~b) & (row & 1 ? c : ~c);
  return result;
}

#define EACH_LANE for (int i = 0; i < LANES; i++)

// Executes an instruction whose EVEX prefix starts with the byte that has just been read.
static void execute_vector(Cpu *cpu) {
  uint8_t p0 = read_byte(cpu), p1 = read_byte(cpu), p2 = read_byte(cpu);
  int opcode = (p0 & 3) << 8 | read_byte(cpu);
  // The prefix stores the upper bits of the register numbers inverted.
  Operands operands = read_operands(cpu, (~p0 >> 4 & 8) | (~p0 & 16), ~p0 >> 2 & 8);
  if (!operands.is_memory) operands.other |= ~p0 >> 2 & 16;
  Vector *to = &cpu->vectors[operands.reg];
  Vector *second = &cpu->vectors[(~p1 >> 3 & 15) | (~p2 & 8) << 1];
  int is_broadcast = p2 & 16;
  int lanes = is_broadcast ? 1 : lanes_of(opcode);
  int has_immediate = opcode >> 8 == 3 || opcode == VPSRAQ || opcode == VPSLLQ_OR_VPSRLQ;
  uint8_t immediate = has_immediate ? read_byte(cpu) : 0;
  // The first lane that an insertion or an extraction affects.
  int part = lanes * immediate % LANES;

  if (opcode == VMOVDQU64_STORE || opcode == VEXTRACTI32X4 || opcode == VEXTRACTI64X4) {
    store(cpu, operands, to->words + part, 8 * lanes);
    return;
  }
  Vector a = *second, b;
  if (operands.is_memory) load(cpu, operands, &b, 8 * lanes);
  else b = cpu->vectors[operands.other];
  for (int i = lanes; i < LANES; i++) b.words[i] = b.words[i - lanes];

  switch (opcode) {
    case VMOVDQU64: case VPBROADCASTQ: case VBROADCASTI32X4: case VBROADCASTI64X4: *to = b; break;
    case VINSERTI32X4: case VINSERTI64X4:
      *to = a;
      memcpy(to->words + part, &b, 8 * lanes);
      break;
    case VPUNPCKLQDQ: EACH_LANE to->words[i] = (i & 1 ? b : a).words[i & ~1]; break;
    case VPUNPCKHQDQ: EACH_LANE to->words[i] = (i & 1 ? b : a).words[i | 1]; break;
    case VPADDQ: EACH_LANE to->words[i] = a.words[i] + b.words[i]; break;
    case VPSUBQ: EACH_LANE to->words[i] = a.words[i] - b.words[i]; break;
    case VPANDQ: EACH_LANE to->words[i] = a.words[i] & b.words[i]; break;
    case VPXORQ: EACH_LANE to->words[i] = a.words[i] ^ b.words[i]; break;
    case VPMULLQ: EACH_LANE to->words[i] = a.words[i] * b.words[i]; break;
    case VPTERNLOGQ: EACH_LANE to->words[i] = ternary(immediate, to->words[i], a.words[i], b.words[i]); break;
    case VPMADD52LUQ: EACH_LANE to->words[i] += a.words[i] * b.words[i] & LOW_52; break;
    case VPMADD52HUQ:
      EACH_LANE to->words[i] += (unsigned __int128)(a.words[i] & LOW_52) * (b.words[i] & LOW_52) >> 52;
      break;
    // A shift writes to its second register, because the field of the first extends its opcode.
    case VPSLLQ_OR_VPSRLQ:
      if (immediate > 63) *second = (Vector){0};
      else if ((operands.reg & 7) == 6) EACH_LANE second->words[i] = b.words[i] << immediate;
      else EACH_LANE second->words[i] = b.words[i] >> immediate;
      break;
    case VPSRAQ: EACH_LANE second->words[i] = (int64_t)b.words[i] >> (immediate > 63 ? 63 : immediate); break;
    // A cast would round differently, and is undefined for the damaged limbs that one test uses.
    case VCVTPD2QQ: EACH_LANE to->words[i] = _mm_cvtsd_si64(_mm_set_sd(b.doubles[i])); break;
    case VCVTQQ2PD: EACH_LANE to->doubles[i] = (int64_t)b.words[i]; break;
    case VMULPD: EACH_LANE to->doubles[i] = a.doubles[i] * b.doubles[i]; break;
    default: fail("unknown vector instruction");
  }
}

// The other opcodes. Those of two bytes start with ESCAPE.
enum {
  ADD = 0x03,
  ESCAPE = 0x0f,
  COMPARE = 0x3b,
  EVEX = 0x62,
  MULTIPLY = 0x69,
  ADD_IMMEDIATE = 0x81,
  STORE = 0x89,
  MOVE = 0x8b,
  POP = 0x8f,
  RETURN = 0xc3,
  VZEROUPPER = 0xc5,
  SET = 0xc7,
  LEAVE = 0xc9,
  CALL = 0xe8,
  PUSH = 0xff,
  PREFETCH = 0xf18,
  MOVE_IF_ABOVE = 0xf47,
  JUMP_IF_BELOW = 0xf82,
};

// Executes an instruction on general registers that has a ModRM byte.
static void execute_general(Cpu *cpu, int rex, int opcode) {
  Operands operands = read_operands(cpu, rex << 1 & 8, rex << 3 & 8);
  if (opcode == PREFETCH) return;
  uint64_t *reg = &cpu->general[operands.reg], *other = &cpu->general[operands.other];
  uint64_t width = rex & 8 ? UINT64_MAX : UINT32_MAX;
  uint64_t source = 0;
  if (operands.is_memory) load(cpu, operands, &source, 4);
  else source = *other & width;

  switch (opcode) {
    case SET: *other = (uint32_t)read_int32(cpu); break;
    case MOVE: *reg = source; break;
    case STORE: store(cpu, operands, reg, 4); break;
    case ADD: *reg = (*reg + source) & width; break;
    case ADD_IMMEDIATE: *other = (*other + read_int32(cpu)) & width; break;
    case MULTIPLY: *reg = source * read_int32(cpu) & width; break;
    case COMPARE:
      cpu->is_below = (*reg & width) < source;
      cpu->is_above = (*reg & width) > source;
      break;
    case MOVE_IF_ABOVE: *reg = cpu->is_above ? source : *reg & width; break;
    case PUSH: push(cpu, *other); break;
    case POP: *other = pop(cpu); break;
    default: fail("unknown instruction");
  }
}

static void execute(Cpu *cpu) {
  int rex = *cpu->next >> 4 == 4 ? read_byte(cpu) : 0;
  int opcode = read_byte(cpu);
  if (opcode == ESCAPE) opcode = ESCAPE << 8 | read_byte(cpu);
  int32_t distance = opcode == CALL || opcode == JUMP_IF_BELOW ? read_int32(cpu) : 0;
  switch (opcode) {
    case EVEX: execute_vector(cpu); break;
    case VZEROUPPER: cpu->next += 2; break;
    case CALL:
      push(cpu, (uint64_t)cpu->next);
      cpu->next += distance;
      break;
    case JUMP_IF_BELOW: cpu->next += cpu->is_below ? distance : 0; break;
    case RETURN: cpu->next = (const uint8_t *)pop(cpu); break;
    case LEAVE:
      cpu->general[RSP] = cpu->general[RBP];
      cpu->general[RBP] = pop(cpu);
      break;
    default: execute_general(cpu, rex, opcode);
  }
}

// Calls the routine at `entry` with the remaining arguments.
void interpret(const uint8_t *entry, uint8_t *memory, uint32_t limit, uint32_t a, uint32_t b, uint32_t c,
               uint32_t d) {
  uint8_t stack[STACK_BYTES];
  Cpu cpu = {
      .next = entry,
      .general = {[RDI] = (uint64_t)memory, [RSI] = limit, [RDX] = a, [RCX] = b, [R8] = c, [R9] = d},
      .memory = (uint64_t)memory,
      .memory_bytes = (uint64_t)limit + REACH,
      .stack = (uint64_t)stack,
  };
  // A real caller relies on these registers to keep their values.
  const int preserved[] = {RBX, RBP, 12, 13, 14, 15};
  for (int i = 0; i < 6; i++) cpu.general[preserved[i]] = ~(uint64_t)i;
  cpu.general[RSP] = cpu.stack + STACK_BYTES;
  push(&cpu, 0);
  while (cpu.next != NULL) execute(&cpu);
  for (int i = 0; i < 6; i++)
    if (cpu.general[preserved[i]] != ~(uint64_t)i) fail("a routine has overwritten its caller's register");
}
