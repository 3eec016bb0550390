package plain_test

import (
	"encoding/json"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
)

// tensor parses a shape and its elements, such as "float32[3] 1 -0 NaN". In any type, 0x introduces the bits.
func tensor(t *testing.T, text string) program.Tensor {
	t.Helper()
	fields := strings.Fields(text)
	var s program.Shape
	if err := s.UnmarshalText([]byte(fields[0])); err != nil || s.Len() != len(fields)-1 {
		t.Fatalf("%q is no tensor: %v", text, err)
	}
	result := program.NewTensor(s)
	for i, field := range fields[1:] {
		bits, err := parseBits(s.Type, field)
		if err != nil {
			t.Fatal(err)
		}
		copy(result.Data[i*s.Type.Size():], program.TensorOf(program.Uint64.Of(), bits).Data[:s.Type.Size()])
	}
	return result
}

func parseBits(t program.Type, field string) (uint64, error) {
	switch {
	case field == "NaN" && t == program.Float32:
		return program.NaN32, nil
	case field == "NaN":
		return program.NaN64, nil
	case t.IsFloat() && !strings.HasPrefix(field, "0x"):
		x, err := strconv.ParseFloat(field, 8*t.Size())
		if t == program.Float32 {
			return uint64(math.Float32bits(float32(x))), err
		}
		return math.Float64bits(x), err
	case field[0] == '-':
		x, err := strconv.ParseInt(field, 0, 8*t.Size())
		return uint64(x), err
	}
	return strconv.ParseUint(field, 0, 8*t.Size())
}

// runOp runs one operation on the operands.
func runOp(t *testing.T, op program.Op, args ...program.Tensor) []program.Tensor {
	t.Helper()
	var b program.Builder
	for _, arg := range args {
		op.Args = append(op.Args, b.Input(arg.Shape))
	}
	f, err := b.Function(b.Emit(op)...)
	if err != nil {
		t.Fatal(err)
	}
	results, err := plain.Run(f, args, nil)
	if err != nil {
		t.Fatal(err)
	}
	return results
}

func TestEdgeCasesHaveTheirDefinedResults(t *testing.T) {
	t.Parallel()
	edges, err := os.ReadFile("testdata/edges.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(edges)) {
		if strings.TrimSpace(line) == "" || line[0] == '#' {
			continue
		}
		given, wanted, _ := strings.Cut(line, "| = |")
		fields := strings.Split(given, "|")
		code, attributes, _ := strings.Cut(fields[0], " ")
		op := program.Op{Code: program.Code(code)}
		if err := json.Unmarshal([]byte("{"+attributes+"}"), &op); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		var args, want []program.Tensor
		for _, field := range fields[1:] {
			args = append(args, tensor(t, field))
		}
		for field := range strings.SplitSeq(wanted, "|") {
			want = append(want, tensor(t, field))
		}
		op.Results = program.ShapesOf(want)
		if diff := programtest.Diff(runOp(t, op, args...), want); diff != "" {
			t.Errorf("%s%s", line, diff)
		}
	}
}
