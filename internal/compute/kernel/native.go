//go:build amd64 || arm64

package kernel

// eightLanes returns a variant with 16 vectors of eight float32. Each is a register of AVX2, or two registers of NEON.
func eightLanes(name string) variant {
	return variant{name: name, rows: 6, cols: 16, rowsOne: 8, rowsFour: 2, rowsDecoding: 4, packs: true, copiesFor: columnsFor}
}
