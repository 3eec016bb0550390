// The tiles of 8-bit products: see int8_tile.go. x86 multiplies unsigned bytes by signed ones, so a holds its integers plus 128, and each
// sum starts from -128 times the sum of b's integers.

#include "go_asm.h"
#include "textflag.h"

DATA nan<>+0(SB)/4, $const_nanBits32
GLOBL nan<>(SB), RODATA|NOPTR, $4

// Pairs of 16-bit factors, and what VNNI adds to a product of row 17 with 128.
DATA ones<>+0(SB)/8, $0x0001000100010001
DATA ones<>+8(SB)/8, $0x0001000100010001
DATA ones<>+16(SB)/8, $0x0001000100010001
DATA ones<>+24(SB)/8, $0x0001000100010001
DATA ones<>+32(SB)/8, $0x0001000100010001
DATA ones<>+40(SB)/8, $0x0001000100010001
DATA ones<>+48(SB)/8, $0x0001000100010001
DATA ones<>+56(SB)/8, $0x0001000100010001
GLOBL ones<>(SB), RODATA|NOPTR, $64
DATA offset<>+0(SB)/4, $0x00800080
DATA offset<>+4(SB)/4, $(-2*4096*128)
GLOBL offset<>(SB), RODATA|NOPTR, $8

// ROWS applies a macro to each row of the tile: to its number, and to the registers of its sums. V10 and V11 come last: see START.
#define FIVE(F, row) F(row, 0, V0, V1); F(row, 1, V2, V3); F(row, 2, V4, V5); F(row, 3, V6, V7); F(row, 4, V8, V9)
#define ROWS(F, row) FIVE(F, row); F(row, 5, V10, V11)
#define HEIGHT 6

// PREFETCH asks for as much as it takes to have the next columns of b after 54 rows.
#define TWO_LINES PREFETCHT1 (R12); PREFETCHT1 64(R12); ADDQ $128, R12
#define PREFETCH TWO_LINES

#define LOAD(row, i, left, right) \
	PREFETCHT0 (DX);                \
	PREFETCHT0 (2*BYTES-1)(DX);     \
	VMOVUPS (R8), left;             \
	VMOVUPS BYTES(R8), right;       \
	VMOVUPS left, (2*i*BYTES)(BX);  \
	VMOVUPS right, ((2*i+1)*BYTES)(BX); \
	LEAQ    (R8)(R9*4), R8;         \
	LEAQ    (DX)(R11*4), DX

#define WORD_OF_A(row, i) VPBROADCASTD (4*((row)*const_stripRows+i))(SI), V14

// PAIRS leaves the products of a word of a and a row of b in V15 and V14. On Zen 3, two multiplications followed by two additions are
// faster than alternating ones.
#define PAIRS(row, i) WORD_OF_A(row, i); VPMADDUBSW V12, V14, V15; VPMADDUBSW V13, V14, V14

// STEP multiplies a row of b. Its macro is MULTIPLY, which adds to the sums, or START, which adds to the offsets in V10 and V11.
#define STEP(F, row) \
	VMOVUPS (2*(row)*BYTES)(DI), V12;     \
	VMOVUPS ((2*(row)+1)*BYTES)(DI), V13; \
	ROWS(F, row)

#define STEPS(row) STEP(MULTIPLY, row); STEP(MULTIPLY, row+1); STEP(MULTIPLY, row+2); STEP(MULTIPLY, row+3)

// ADD adds the integers in sum, times the scales of a and b, to the float32 sum at an offset, and leaves the result in both.
#define ADD(sum, scale, at) \
	WIDEN(sum);                     \
	VCVTDQ2PS   sum, sum;           \
	VMULPS      scale, V14, V15;    \
	VFMADD213PS (at)(BX), V15, sum; \
	VMOVUPS     sum, (at)(BX)

#define SCALE(row, i, left, right) \
	VBROADCASTSS (4*(const_scaleRow*const_stripRows+i))(SI), V14; \
	ADD(left, V12, 2*i*BYTES);                                    \
	ADD(right, V13, (2*i+1)*BYTES)

#define STORE(row, i, left, right) \
	QUIET(left);               \
	QUIET(right);              \
	VMOVUPS left, (R10);       \
	VMOVUPS right, BYTES(R10); \
	LEAQ    (R10)(R11*4), R10

#define BYTES 32
#define V0 Y0
#define V1 Y1
#define V2 Y2
#define V3 Y3
#define V4 Y4
#define V5 Y5
#define V6 Y6
#define V7 Y7
#define V8 Y8
#define V9 Y9
#define V10 Y10
#define V11 Y11
#define V12 Y12
#define V13 Y13
#define V14 Y14
#define V15 Y15
#define QUIET(x) VCMPPS $3, x, x, V15; VBLENDVPS V15, V14, x, x

TEXT ·int8TileAVX2(SB), NOSPLIT, $0-8
	MOVQ t+0(FP), AX
#include "int8_tile_amd64.h"

#define VNNI

// Go's assembler lacks the VEX form of VPDPBUSD b, Y14, sum.
#define DOT(b, bNumber, sum, sumNumber) \
	BYTE $0xc4; BYTE $(0xc2^(((sumNumber)&8)<<4)); BYTE $0x0d; BYTE $0x50; BYTE $(0xc0|(((sumNumber)&7)<<3)|(bNumber&7))

TEXT ·int8TileAVXVNNI(SB), NOSPLIT, $0-8
	MOVQ t+0(FP), AX
#include "int8_tile_amd64.h"

#undef BYTES
#define BYTES 64
#undef V0
#define V0 Z0
#undef V1
#define V1 Z1
#undef V2
#define V2 Z2
#undef V3
#define V3 Z3
#undef V4
#define V4 Z4
#undef V5
#define V5 Z5
#undef V6
#define V6 Z6
#undef V7
#define V7 Z7
#undef V8
#define V8 Z8
#undef V9
#define V9 Z9
#undef V10
#define V10 Z10
#undef V11
#define V11 Z11
#undef V12
#define V12 Z12
#undef V13
#define V13 Z13
#undef V14
#define V14 Z14
#undef V15
#define V15 Z15

// Twice the registers hold twice the rows, which covers the latency of VPDPBUSD on two ports.
#undef ROWS
#define ROWS(F, row) \
	FIVE(F, row); F(row, 5, Z16, Z17); F(row, 6, Z18, Z19); F(row, 7, Z20, Z21); F(row, 8, Z22, Z23); F(row, 9, Z24, Z25); F(row, 10, Z26, Z27); \
	F(row, 11, V10, V11)
#undef HEIGHT
#define HEIGHT 12
#undef PREFETCH
#define PREFETCH TWO_LINES; TWO_LINES; TWO_LINES; TWO_LINES
#undef QUIET
#define QUIET(x) VCMPPS $3, x, x, K1; VMOVAPS V14, K1, x
#undef DOT
#define DOT(b, bNumber, sum, sumNumber) VPDPBUSD b, V14, sum

TEXT ·int8TileAVX512VNNI(SB), NOSPLIT, $0-8
	MOVQ t+0(FP), AX
#include "int8_tile_amd64.h"

#undef VNNI

TEXT ·int8TileAVX512(SB), NOSPLIT, $0-8
	MOVQ t+0(FP), AX
#include "int8_tile_amd64.h"
