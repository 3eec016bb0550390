// The tiles of 8-bit products: see int8_tile.go. Both are 16 columns wide, and keep their float32 sums in c.
//
//	V0 to V23    the integer sums of a block     R1  a        R4  c
//	V24 to V27   a row of b                      R2  b        R5  its stride in bytes
//	V28 to V30   words of a                      R3  blocks   R6  a row of c
//	R10          the remaining tiles             R11 their a  R12 what to prefetch
//	R7, R8       from and its stride in bytes

#include "go_asm.h"
#include "textflag.h"

// Instructions that Go's assembler lacks, with the numbers of their registers, the destination first.
#define VECTOR(code, d, n, m) WORD $((code)|((m)<<16)|((n)<<5)|(d))
#define LANE(i) ((((i)&1)<<21)|(((i)>>1)<<11))
#define SDOT(d, n, m, i) VECTOR(0x4f80e000|LANE(i), d, n, m) // sdot d.4s, n.16b, m.4b[i]
#define FMUL_LANE(d, n, m, i) VECTOR(0x4f809000|LANE(i), d, n, m) // fmul d.4s, n.4s, m.s[i]
#define SMLAL(d, n, m) VECTOR(0x0e208000, d, n, m) // smlal d.8h, n.8b, m.8b
#define SMLAL2(d, n, m) VECTOR(0x4e208000, d, n, m) // smlal2 d.8h, n.16b, m.16b
#define SADDLP(d, n) VECTOR(0x4e602800, d, n, 0) // saddlp d.4s, n.8h
#define ADDP(d, n, m) VECTOR(0x4ea0bc00, d, n, m) // addp d.4s, n.4s, m.4s
#define SCVTF(d, n) VECTOR(0x4e21d800, d, n, 0) // scvtf d.4s, n.4s
#define FMLA(d, n, m) VECTOR(0x4e20cc00, d, n, m) // fmla d.4s, n.4s, m.4s
#define FCMEQ(d, n, m) VECTOR(0x4e20e400, d, n, m) // fcmeq d.4s, n.4s, m.4s
#define BIF(d, n, m) VECTOR(0x6ee01c00, d, n, m) // bif d.16b, n.16b, m.16b
#define ZERO(d) VECTOR(0x6f00e400, d, 0, 0) // movi d.2d, #0

#define ZERO8(d) ZERO(d); ZERO(d+1); ZERO(d+2); ZERO(d+3); ZERO(d+4); ZERO(d+5); ZERO(d+6); ZERO(d+7)
#define ROW_OF_B VLD1.P 64(R2), [V24.B16, V25.B16, V26.B16, V27.B16]
#define ROW_OF_A FMOVQ (R1), F28; FMOVD 16(R1), F29; ADD $(4*const_stripRows), R1

// BEGIN loads the arguments, and copies the rows of from to c.
#define BEGIN(rows) \
	MOVD int8Tile_tiles(R0), R10;     \
	MOVD int8Tile_a(R0), R11;         \
	MOVD int8Tile_ahead(R0), R12;     \
	MOVD int8Tile_c(R0), R4;          \
	MOVD int8Tile_stride(R0), R5;     \
	MOVD int8Tile_from(R0), R7;       \
	MOVD int8Tile_fromStride(R0), R8; \
	LSL  $2, R5;                      \
	LSL  $2, R8;                      \
tile:                                 \
	MOVD R11, R1;                     \
	MOVD int8Tile_b(R0), R2;          \
	MOVD int8Tile_blocks(R0), R3;     \
	MOVD R4, R6;                      \
	MOVD $rows, R9;                   \
first:                                \
	VLD1.P (R7)(R8), [V0.S4, V1.S4, V2.S4, V3.S4]; \
	VST1.P [V0.S4, V1.S4, V2.S4, V3.S4], (R6)(R5); \
	SUB  $1, R9;                      \
	CBNZ R9, first;                   \
block:                                \
	PRFM (R12), PLDL2KEEP;            \
	PRFM 64(R12), PLDL2KEEP;          \
	ADD  $128, R12;                   \
	ZERO8(0); ZERO8(8); ZERO8(16);    \
	MOVD $const_quadRows, R9

// SCALES follows the steps of a block. It loads the scales, and skips the sums.
#define SCALES \
	ROW_OF_B; ROW_OF_A;           \
	ADD  $64, R2;                 \
	ADD  $(4*const_stripRows), R1; \
	MOVD R4, R6

// ADD4 adds the integers in a register, times the scales, to columns 4j to 4j+3 of a row of c.
#define ADD4(sum, j, a, lane) \
	SCVTF(sum, sum);          \
	FMUL_LANE(30, 24+j, a, lane); \
	FMOVQ (16*j)(R6), F31;    \
	FMLA(31, sum, 30);        \
	FMOVQ F31, (16*j)(R6)

#define ADD_ROW(sums, a, lane) \
	ADD4(sums, 0, a, lane); ADD4(sums+1, 1, a, lane); ADD4(sums+2, 2, a, lane); ADD4(sums+3, 3, a, lane); ADD R5, R6

#define QUIET(x) FCMEQ(31, x, x); BIF(x, 30, 31)

// END repeats the block, makes each NaN the canonical one, and continues with the next tile.
#define END(rows) \
	SUB  $1, R3;              \
	CBNZ R3, block;           \
	MOVD $const_nanBits32, R9; \
	VDUP R9, V30.S4;          \
	MOVD $rows, R9;           \
last:                         \
	VLD1 (R4), [V0.S4, V1.S4, V2.S4, V3.S4];       \
	QUIET(0); QUIET(1); QUIET(2); QUIET(3);        \
	VST1.P [V0.S4, V1.S4, V2.S4, V3.S4], (R4)(R5); \
	SUB  $1, R9;              \
	CBNZ R9, last;            \
	ADD  $(4*rows), R11;      \
	SUB  $1, R10;             \
	CBNZ R10, tile;           \
	MOVD R12, int8Tile_ahead(R0); \
	RET

#define DOT_ROW(sums, a, lane) SDOT(sums, 24, a, lane); SDOT(sums+1, 25, a, lane); SDOT(sums+2, 26, a, lane); SDOT(sums+3, 27, a, lane)
#define SIX_ROWS(F) F(0, 28, 0); F(4, 28, 1); F(8, 28, 2); F(12, 28, 3); F(16, 29, 0); F(20, 29, 1)

TEXT ·int8TileDot(SB), NOSPLIT, $0-8
	MOVD t+0(FP), R0
	BEGIN(6)

step:
	ROW_OF_B
	ROW_OF_A
	SIX_ROWS(DOT_ROW)
	SUB  $1, R9
	CBNZ R9, step
	SCALES
	SIX_ROWS(ADD_ROW)
	END(6)

// Without dot products, a 16-bit lane sums one of the four bytes of all words of a column. That is part of a half of the block, so it fits.
#define MULTIPLY4(sums, b, a) SMLAL(sums, b, a); SMLAL2(sums+1, b, a)
#define MULTIPLY_ROW(sums, a) MULTIPLY4(sums, 24, a); MULTIPLY4(sums+2, 25, a); MULTIPLY4(sums+4, 26, a); MULTIPLY4(sums+6, 27, a)
#define WIDEN4(to, from) SADDLP(from, from); SADDLP(from+1, from+1); ADDP(to, from, from+1)
#define WIDEN_ROW(sums) WIDEN4(sums, sums); WIDEN4(sums+1, sums+2); WIDEN4(sums+2, sums+4); WIDEN4(sums+3, sums+6)

TEXT ·int8TileNEON(SB), NOSPLIT, $0-8
	MOVD t+0(FP), R0
	BEGIN(3)

step:
	ROW_OF_B
	VLD3R (R1), [V28.S4, V29.S4, V30.S4]
	ADD   $(4*const_stripRows), R1
	MULTIPLY_ROW(0, 28)
	MULTIPLY_ROW(8, 29)
	MULTIPLY_ROW(16, 30)
	SUB   $1, R9
	CBNZ  R9, step
	SCALES
	WIDEN_ROW(0)
	WIDEN_ROW(8)
	WIDEN_ROW(16)
	ADD_ROW(0, 28, 0)
	ADD_ROW(8, 28, 1)
	ADD_ROW(16, 28, 2)
	END(3)
