// The body of a function that computes an int8Tile of ROWS and two vectors. int8_amd64.s includes it once for each instruction set.
//
//	V0 to V11   the integer sums of a block      SI  a
//	V12, V13    a row of b                       DI  b
//	V14         a word of a in every lane        BX  the float32 sums
//	V15         a temporary                      CX  the remaining blocks

	MOVQ int8Tile_a(AX), SI
	MOVQ int8Tile_b(AX), DI
	MOVQ int8Tile_sums(AX), BX
	MOVQ int8Tile_blocks(AX), CX
	MOVQ int8Tile_from(AX), R8
	MOVQ int8Tile_fromStride(AX), R9
	MOVQ int8Tile_c(AX), R10
	MOVQ int8Tile_stride(AX), R11
	MOVQ R10, DX
	ROWS(LOAD, 0)

block:
	VMOVUPS (2*const_sumRow*BYTES)(DI), V12
	VMOVUPS ((2*const_sumRow+1)*BYTES)(DI), V13
	OFFSET(V12)
	OFFSET(V13)
	ROWS(START, 0)
	STEPS(0)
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
	VZEROUPPER
	RET
