//go:build !amd64 && !arm64

package pixel

const hasAssembly = false

// There is no assembly for this architecture, so nothing calls these.

func inverseDCT(dst *byte, stride int, b *int32)                    { panic("pixel: inverseDCT") }
func toRGB1(dst, y, cb, cr *byte, n int)                            { panic("pixel: toRGB1") }
func toRGB2(dst, y, cb, cr *byte, n int)                            { panic("pixel: toRGB2") }
func resizeRGB(dst, src *byte, first, weights *int32, fours, n int) { panic("pixel: resizeRGB") }
func addRows(dst, src *byte, weights *int32, count, n int)          { panic("pixel: addRows") }
