package programtest

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// Mutant returns a valid function of one operation with unusual dimensions or attributes, or nil if the edits make the
// operation invalid. It is for fuzz targets: nearly all mutations of a file make a stated shape wrong, and so never
// reach an executor.
//
// The seed draws an operation that is not element-wise. Each pair of bytes in edits replaces one integer in it, and its
// results are inferred anew. The function may need any amount of memory and time.
func Mutant(seed uint64, edits []byte) *program.Function {
	codes := slices.DeleteFunc(program.Codes(), program.Code.IsElementwise)
	f := Function(seed, Config{Ops: 1, MaxLen: 30, Codes: []program.Code{codes[seed%uint64(len(codes))]}})
	var original, mutant struct {
		Operands []program.Shape
		Op       program.Op
	}
	original.Op = f.Ops[len(f.Ops)-1]
	for _, v := range original.Op.Args {
		original.Operands = append(original.Operands, f.Shapes()[v])
	}
	original.Op.Args = nil
	text, err := json.Marshal(original)
	if err != nil {
		panic("programtest: " + err.Error())
	}
	if json.Unmarshal(edited(text, edits), &mutant) != nil {
		return nil
	}
	var b program.Builder
	for _, s := range mutant.Operands {
		mutant.Op.Args = append(mutant.Op.Args, b.Input(s))
	}
	f, err = b.Function(b.Emit(mutant.Op)...)
	if err != nil {
		return nil
	}
	return f
}

var integer = regexp.MustCompile(`-?\b\d+\b`)

// troublesome lists integers at which index arithmetic tends to fail.
var troublesome = []int{
	0, 1, 2, 3, 4, 5, 6, 7, -1, -2, -3, 12, 13, 1 << 10, 1 << 16, 1 << 30, -1 << 30,
	program.MaxElements, -program.MaxElements, 1 << 31, 1 << 32, 1 << 62, 1<<63 - 1, -1 << 63,
}

// edited replaces integers in a text. Each pair of bytes in edits selects one integer and its new value.
func edited(text, edits []byte) []byte {
	const maxEdits = 16
	places := integer.FindAllIndex(text, -1)
	numbers := make([]string, len(places))
	for i := 0; i < min(len(edits)/2, maxEdits) && len(places) > 0; i++ {
		numbers[int(edits[2*i])%len(places)] = strconv.Itoa(troublesome[int(edits[2*i+1])%len(troublesome)])
	}
	for i, at := range slices.Backward(places) {
		if numbers[i] != "" {
			text = slices.Replace(text, at[0], at[1], []byte(numbers[i])...)
		}
	}
	return text
}
