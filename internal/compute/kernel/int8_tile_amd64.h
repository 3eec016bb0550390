// The body of a function that computes an int8Tile of ROWS and two vectors. int8_amd64.s includes it once for each instruction set.
//
//	V0 to V11   the integer sums of a block      SI  a
//	V12, V13    a row of b                       DI  b
//	V14         a word of a in every lane        BX  the float32 sums
//	V15         a temporary                      CX  the remaining blocks
//	R12         what to prefetch                 R13 the current tile

#ifdef VNNI
#define OFFSET(sums) \
	VPBROADCASTD offset<>+0(SB), V15; \
	VPMADDWD     V15, sums, sums;     \
	VPBROADCASTD offset<>+4(SB), V15; \
	VPADDD       V15, sums, sums
#define MULTIPLY(row, i, left, right) WORD_OF_A(row, i); DOT(V12, 12, left, 2*i); DOT(V13, 13, right, 2*i+1)
#define START(row, i, left, right) VMOVAPS V10, left; VMOVAPS V11, right; MULTIPLY(row, i, left, right)
#define WIDEN(sum)
#else
// Each half of a block is summed in a 16-bit lane. The sums wrap around, but the true ones fit.
#define OFFSET(sums) VPSLLW $7, sums, sums
#define MULTIPLY(row, i, left, right) PAIRS(row, i); VPADDW V15, left, left; VPADDW V14, right, right
#define START(row, i, left, right) PAIRS(row, i); VPADDW V15, V10, left; VPADDW V14, V11, right
#define WIDEN(sum) VPMADDWD ones<>(SB), sum, sum
#endif

	MOVQ int8Tile_sums(AX), BX
	MOVQ int8Tile_from(AX), R8
	MOVQ int8Tile_fromStride(AX), R9
	MOVQ int8Tile_c(AX), R10
	MOVQ int8Tile_stride(AX), R11
	MOVQ int8Tile_ahead(AX), R12
	XORQ R13, R13

tile:
	IMUL3Q $(4*HEIGHT), R13, SI
	ADDQ int8Tile_a(AX), SI
	MOVQ int8Tile_b(AX), DI
	MOVQ int8Tile_blocks(AX), CX
	MOVQ R10, DX
	ROWS(LOAD, 0)

block:
	VMOVUPS (2*const_sumRow*BYTES)(DI), V10
	VMOVUPS ((2*const_sumRow+1)*BYTES)(DI), V11
	OFFSET(V10)
	OFFSET(V11)
	STEP(START, 0)
	STEP(MULTIPLY, 1)
	STEP(MULTIPLY, 2)
	STEP(MULTIPLY, 3)
	PREFETCH
	STEPS(4)
	STEPS(8)
	STEPS(12)
	VMOVUPS (2*const_scaleRow*BYTES)(DI), V12
	VMOVUPS ((2*const_scaleRow+1)*BYTES)(DI), V13
	ROWS(SCALE, 0)
	ADDQ $(4*const_stripWords*const_stripRows), SI
	ADDQ $(2*const_stripWords*BYTES), DI
	DECQ CX
	JNZ  block

	VBROADCASTSS nan<>(SB), V14
	ROWS(STORE, 0)
	INCQ R13
	CMPQ R13, int8Tile_tiles(AX)
	JLT  tile

	MOVQ R12, int8Tile_ahead(AX)
	VZEROUPPER
	RET

#undef OFFSET
#undef MULTIPLY
#undef START
#undef WIDEN
