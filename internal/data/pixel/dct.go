package pixel

import "encoding/binary"

// Block holds the 64 coefficients of an 8×8 block in column-major order: horizontal frequency x and vertical frequency y are at
// 8x + y. The extra elements let callers write without a bounds check.
type Block [72]int32

// Beyond is the index of the first element after the coefficients.
const Beyond = 64

// Constants of the transform. The suffix is the number of fractional bits.
const (
	cos6x18, sin6x18 = 70936, 171254 // of 6π/16, divided by √2
	cos6x12, sin6x12 = 1108, 2676
	cos3x12, sin3x12 = 3406, 2276 // of 3π/16
	cos1x12, sin1x12 = 4017, 799  // of π/16
	halfx8, halfx14  = 181, 11585 // 1/√2
)

// InverseDCT writes the pixels of a block to dst, whose rows are stride apart. The results are identical to those of image/jpeg
// in Go 1.26, which explains the algorithm: Loeffler, Ligtenberg and Moschytz, "Practical fast 1-D DCT algorithms with 11
// multiplications", ICASSP 1989. In corrupt files, sums may overflow and wrap around.
func InverseDCT(dst []byte, stride int, b *Block) {
	_ = dst[7*stride+7]
	if accelerated {
		inverseDCT(&dst[0], stride, &b[0])
		return
	}
	inverseDCTGeneric(dst, stride, b)
}

func inverseDCTGeneric(dst []byte, stride int, b *Block) {
	var rows [64]int32
	for y := range 8 {
		x := transformRow([8]int32{b[y], b[8+y], b[16+y], b[24+y], b[32+y], b[40+y], b[48+y], b[56+y]})
		copy(rows[8*y:], x[:])
	}
	for x := range 8 {
		column := transformColumn([8]int32{rows[x], rows[8+x], rows[16+x], rows[24+x], rows[32+x], rows[40+x], rows[48+x], rows[56+x]})
		for y, v := range column {
			dst[y*stride+x] = clip(v + 128)
		}
	}
}

// transformRow returns 2²⁰ times the inverse transform.
func transformRow(x [8]int32) [8]int32 {
	x0, x1 := x[0]<<17+x[4]<<17, x[0]<<17-x[4]<<17
	x2, x3 := rotate(x[2], x[6], cos6x18, -sin6x18)
	x1, x2 = x1+x2, x1-x2
	x0, x3 = x0+x3, x0-x3

	x7, x4 := x[1]<<7+x[7]<<7, x[1]<<7-x[7]<<7
	x5, x6 := x[3]*halfx8, x[5]*halfx8
	x7, x5 = x7+x5, x7-x5
	x4, x6 = x4+x6, x4-x6
	x4, x7 = rotate(x4>>2, x7>>2, cos3x12, -sin3x12)
	x5, x6 = rotate(x5>>2, x6>>2, cos1x12, -sin1x12)
	return [8]int32{x0 + x7, x1 + x6, x2 + x5, x3 + x4, x3 - x4, x2 - x5, x1 - x6, x0 - x7}
}

// transformColumn transforms a column of transformRow's results, and returns pixel values minus 128.
func transformColumn(x [8]int32) [8]int32 {
	x[0] += 1 << 19 // rounds the results to nearest
	x0, x1 := (x[0]+x[4])>>2, (x[0]-x[4])>>2
	x2, x3 := rotate(x[2]>>13, x[6]>>13, cos6x12, -sin6x12)
	x1, x2 = x1+x2, x1-x2
	x0, x3 = x0+x3, x0-x3

	x7, x4 := x[1]+x[7], x[1]-x[7]
	x5, x6 := x[3]>>13*halfx14, x[5]>>13*halfx14
	x7, x5 = x7+x5, x7-x5
	x4, x6 = x4+x6, x4-x6
	x4, x7 = rotate(x4>>14, x7>>14, cos3x12, -sin3x12)
	x5, x6 = rotate(x5>>14, x6>>14, cos1x12, -sin1x12)
	y := [8]int32{x0 + x7, x1 + x6, x2 + x5, x3 + x4, x3 - x4, x2 - x5, x1 - x6, x0 - x7}
	for i := range y {
		y[i] >>= 18
	}
	return y
}

// rotate rotates (x, y) with three multiplications; cos and sin may be scaled.
func rotate(x, y, cos, sin int32) (int32, int32) {
	sum := cos * (x + y)
	return sum + (sin-cos)*y, sum - (cos+sin)*x
}

// Flat is InverseDCT for a block that has only a DC coefficient.
func Flat(dst []byte, stride int, first int32) {
	const ones = 0x0101010101010101
	v := uint64(clip((first<<17+1<<19)>>2>>18+128)) * ones
	for y := range 8 {
		binary.LittleEndian.PutUint64(dst[y*stride:], v)
	}
}
