package kernel

import "unsafe"

// The functions of this file move the rows of a table that a list of indices selects. Such rows are in no cache, so
// the assembly prefetches those of later indices.

var (
	gatherRowsKernel   = define("gatherRows", gatherRowsGeneric)
	scatterRowsKernel  = define("scatterRows", scatterRowsGeneric)
	addToRowsKernel    = define("addToRows", addToRowsGeneric)
	addToRowsF64Kernel = define("addToRowsF64", addToRowsF64Generic)
)

// pieceElements limits the elements of the rows in one call, since assembly cannot be preempted.
const pieceElements = 1 << 15

// GatherRows copies rows of table [any, width] to dst [len(indices), width]:
//
//	for i, r := range indices {
//		dst[i, :] = table[r, :]
//	}
func GatherRows(dst, table []float32, indices []uint32, width int) {
	byIndex(gatherRowsKernel.run, table, dst, indices, width)
}

// GatherRowsF64 is GatherRows in float64.
func GatherRowsF64(dst, table []float64, indices []uint32, width int) {
	halves := func(x []float64) []float32 {
		return unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(x))), 2*len(x))
	}
	GatherRows(halves(dst), halves(table), indices, 2*width)
}

// ScatterRows is the inverse of GatherRows:
//
//	for i, r := range indices {
//		table[r, :] = src[i, :]
//	}
func ScatterRows(table, src []float32, indices []uint32, width int) {
	byIndex(scatterRowsKernel.run, table, src, indices, width)
}

// AddToRows adds src [len(indices), width] to rows of table [any, width], in order. Indices may repeat.
//
//	for i, r := range indices {
//		table[r, :] += src[i, :]
//	}
func AddToRows(table, src []float32, indices []uint32, width int) {
	byIndex(addToRowsKernel.run, table, src, indices, width)
}

// AddToRowsF64 is AddToRows in float64.
func AddToRowsF64(table, src []float64, indices []uint32, width int) {
	byIndex(addToRowsF64Kernel.run, table, src, indices, width)
}

// byIndex checks the arguments of a kernel, and calls it with pieces of rows [len(indices), width].
func byIndex[T any](run func(table, rows []T, indices []uint32, width int), table, rows []T, indices []uint32, width int) {
	same("rows by index", len(rows), len(indices)*width)
	var last uint32
	for _, index := range indices {
		last = max(last, index)
	}
	if len(indices) > 0 && int64(last) >= int64(len(table)/width) {
		panic("kernel: the index of a row is beyond the table")
	}
	most := max(1, pieceElements/width)
	for lo := 0; lo < len(indices); lo += most {
		hi := min(lo+most, len(indices))
		run(table, rows[lo*width:hi*width], indices[lo:hi], width)
	}
}

func gatherRowsGeneric(table, rows []float32, indices []uint32, width int) {
	for i, index := range indices {
		copy(rows[i*width:][:width], table[int(index)*width:])
	}
}

func scatterRowsGeneric(table, rows []float32, indices []uint32, width int) {
	for i, index := range indices {
		copy(table[int(index)*width:][:width], rows[i*width:])
	}
}

func addToRowsGeneric(table, rows []float32, indices []uint32, width int) {
	for i, index := range indices {
		sum := table[int(index)*width:][:width]
		for j, x := range rows[i*width:][:width] {
			sum[j] = quiet32(sum[j] + x)
		}
	}
}

func addToRowsF64Generic(table, rows []float64, indices []uint32, width int) {
	for i, index := range indices {
		sum := table[int(index)*width:][:width]
		for j, x := range rows[i*width:][:width] {
			sum[j] = quiet64(sum[j] + x)
		}
	}
}
