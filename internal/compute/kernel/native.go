//go:build amd64 || arm64

package kernel

// implementation is what a variant runs for a function of the table.
type implementation struct {
	function, variant string
	code              any
}

// findAssembly returns a variant's code for a function of the table, or nil.
func findAssembly(function, variant string, sets ...[]implementation) any {
	for _, set := range sets {
		for _, a := range set {
			if a.function == function && a.variant == variant {
				return a.code
			}
		}
	}
	return nil
}

// eightLanes returns a variant with 16 vectors of eight float32. Each is a register of AVX2, or two registers of NEON.
func eightLanes(name string) variant {
	return variant{name: name, rows: 6, cols: 16, rowsOne: 8, rowsFour: 2, packs: true, copiesFor: columnsFor}
}
