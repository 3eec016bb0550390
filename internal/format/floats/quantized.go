package floats

import (
	"io"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// byColumns separates the name of a format from the length of a column, as in Q4_K/2048. Such a name is the type of a
// layer's kernel from a GGUF file, which stores the transpose.
const byColumns = "/"

// Quantized returns the type of [kernel.Blocks] with the given Format and Rows.
func Quantized(f *kernel.BlockFormat, rows int) Type {
	if rows == 0 {
		return Type(f.Name)
	}
	return Type(f.Name + byColumns + strconv.Itoa(rows))
}

// ByColumns returns the type of a matrix whose columns of n elements consist of the blocks of t.
func (t Type) ByColumns(n int) Type { return Quantized(t.blocks().Format, n) }

// blocks returns the block format and row count that a quantized type names. The result is zero for any other type.
func (t Type) blocks() kernel.Blocks {
	name, column, _ := strings.Cut(string(t), byColumns)
	for _, f := range kernel.BlockFormats {
		if f.Name != name {
			continue
		}
		rows, _ := strconv.Atoi(column) // an invalid number fails the comparison below
		if rows >= 0 && rows%f.Len == 0 && t == Quantized(f, rows) {
			return kernel.Blocks{Format: f, Rows: rows}
		}
	}
	return kernel.Blocks{}
}

// Quantized reports whether the type consists of blocks.
func (t Type) Quantized() bool { return t.blocks().Format != nil }

// Quantized reports whether the elements are in Blocks.
func (v Values) Quantized() bool { return v.Blocks.Format != nil }

// DecodeLen returns the number of elements that are best decoded at a time.
func (v Values) DecodeLen() int {
	const rowsInGroup = 32 // see kernel.Blocks.Decode
	if v.Blocks.Rows > 0 {
		return v.Len() / v.Blocks.Rows * rowsInGroup
	}
	return min(v.Len(), ChunkLen)
}

// decodedChunks is Chunks(F32) for quantized values.
func (v Values) decodedChunks(yield func([]byte) bool) {
	buf := Make(F32, v.DecodeLen())
	for at := 0; at < v.Len(); at += buf.Len() {
		chunk := buf.Slice(0, v.Len()-at)
		v.Blocks.Decode(chunk.Float32, at)
		if !yield(chunk.Bytes()) {
			return
		}
	}
}

// ReadOrShare returns n elements from r. If they equal known, it returns known, and allocates almost nothing.
func ReadOrShare(r io.Reader, t Type, n int, known Values) (Values, error) {
	at, chunk := 0, Make(t, 0)
	if known.Type() == t && known.Len() == n {
		for chunk = Make(t, min(n, ChunkLen)); at < n; at += chunk.Len() {
			chunk = chunk.Slice(0, n-at)
			if err := chunk.Read(r); err != nil {
				return Values{}, err
			}
			if !chunk.Equal(known.Slice(at, at+chunk.Len())) {
				break
			}
		}
		if at == n {
			return known, nil
		}
	}
	v := Make(t, n)
	if at > 0 {
		known.Slice(0, at).CopyTo(v.Slice(0, at))
	}
	chunk.CopyTo(v.Slice(at, at+chunk.Len()))
	return v, v.Slice(at+chunk.Len(), n).Read(r)
}
