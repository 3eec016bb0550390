package program_test

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// model returns a valid file, without whitespace.
func model(t testing.TB) string {
	t.Helper()
	data, err := os.ReadFile("testdata/model.json")
	if err != nil {
		t.Fatal(err)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, data); err != nil {
		t.Fatal(err)
	}
	return compact.String()
}

func read(t *testing.T, text string) *program.File {
	t.Helper()
	file, err := program.Read([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestAFileIsWrittenAsItWasRead(t *testing.T) {
	t.Parallel()
	written, err := read(t, model(t)).Marshal()
	if err != nil || string(written) != model(t) {
		t.Errorf("the file is written as %s (%v), want %s", written, err, model(t))
	}
}

func TestAStepIsFoundByKindAndBatchSize(t *testing.T) {
	t.Parallel()
	file := read(t, model(t))
	if file.Step(program.Train, 4) != &file.Steps[0] {
		t.Error("Step does not find the train step for batch size 4")
	}
	if file.Step(program.Test, 4) != nil || file.Step(program.Train, 3) != nil {
		t.Error("Step finds a step that the file lacks")
	}
}

func TestAnInvalidFileIsRejectedWithItsReason(t *testing.T) {
	t.Parallel()
	valid := model(t)
	long := strings.Repeat("a", 10_000)
	for _, c := range []struct{ old, new, want string }{
		{`"version":1`, `"version":2,"novel":0`, "version is 2, but this dlnode reads only 1: upgrade dlnode"},
		{`"version":1,`, ``, "the format version is 0, want 1"},
		{`]}}]}`, `]}}]`, "unexpected end of JSON input"},
		{`]}}]}`, `]}}]}{}`, "after top-level value"},
		{`"role"`, `"` + long + `"`, `unknown field "aaa`},
		{`"batch_size":4`, `"batch_size":4.5`, "cannot unmarshal number 4.5"},
		{`AACAPg==`, `AAC!Pg==`, "illegal base64"},
		{`"float32[]"`, `"float32"`, `shape "float32" is not of the form float32[8,3]`},
		{`"float32[]"`, `"float16[]"`, `shape "float16[]" has an unknown element type; the types are [bool int8`},
		{`"float32[]"`, `"float32[` + long + `]"`, "has a dimension that is not an integer"},
		{`"float32[]"`, `"float32[1,1,1,1,1,1,1,1,1,1,1,1,1]"`, "has more than 12 axes"},
		{`"shape":"float32[]",`, ``, `variable "bias": the element type is missing`},
		{`"bias"`, `""`, "variable 0 has no name"},
		{`"bias"`, `"rate"`, `two variables have the name "rate"`},
		{`"bias"`, `"a\n"`, "the name of variable 0 has a control character"},
		{`"trainable"`, `"` + long + `"`, "want one of [trainable weight frozen optimizer seed metric]"},
		{`"float32[]"`, `"int32[]"`, "a trainable weight is int32[], want a float"},
		{`"optimizer"`, `"weight"`, "a learning rate must be a scalar float with the role optimizer"},
		{`"train"`, `"predict"`, `step 0: the kind is "predict", want train or test`},
		{`]}}]}`, `]}},{"kind":"train","batch_size":4}]}`, "two train steps for batch size 4"},
		{`]}}]}`, `]}},{"kind":"test","batch_size":4}]}`, "test step for batch size 4: the function is missing"},
		{`]}}]}`, `]}},{"kind":"test","batch_size":4,"function":{}}]}`, "0 inputs, want 2 variables and at least"},
		{`"batch_size":4`, `"batch_size":0`, "batch_size is 0, want 1 to"},
		{`"batch_size":4`, `"batch_size":5`, "input 2 is float32[4], want 5 samples on axis 0"},
		{`["sum"]`, `["sum","sum"]`, `two logs have the name "sum"`},
		{`["sum"]`, `[]`, "3 outputs, want 2 variables and 0 logs"},
		{`"float32[]"`, `"float64[]"`, "input 0 is float32[], want float64[]"},
		{`[7,1,3]`, `[2,1,3]`, "output 0 is float32[4], want float32[]"},
		{`"axes":[0]`, `"axes":[1]`, "train step for batch size 4: operation 0 (reduce in loss): axes:"},
	} {
		_, err := program.Read([]byte(strings.Replace(valid, c.old, c.new, 1)))
		expectError(t, err, c.want)
		if err != nil && len(err.Error()) > 400 {
			t.Errorf("the error has %d bytes: %.100s", len(err.Error()), err)
		}
	}
}

func TestLongListsAreRejectedBeforeTheyAreDecoded(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	for _, c := range []struct {
		key   string
		count int
		want  string
	}{
		{`"ops"`, program.MaxOps, "invalid program: more than 524288 operations"},
		{`"\u004fPS"`, program.MaxOps, "invalid program: more than 524288 operations"},
		{`"outputs"`, program.MaxFileItems, "invalid program: more than 4194304 elements of lists"},
	} {
		list := c.key + ":[" + strings.Repeat("0,", c.count) + "0],"
		_, err := program.Read([]byte(strings.Replace(model(t), `"inputs"`, list+`"inputs"`, 1)))
		expectError(t, err, c.want)
	}
}

func TestAHugeFileIsRejectedUnread(t *testing.T) {
	t.Parallel()
	_, err := program.Read(make([]byte, program.MaxFileBytes+1))
	expectError(t, err, "268435457 bytes, the limit is 268435456")
}

// Package plain has targets that also run what they read.
func FuzzRead(f *testing.F) {
	f.Add([]byte(model(f)))
	fuzz.Run(f, func(t *testing.T, data []byte) {
		file, err := program.Read(data)
		if err != nil {
			return
		}
		first, err := file.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		second, err := read(t, string(first)).Marshal()
		if err != nil || !bytes.Equal(first, second) {
			t.Fatalf("%s is read and written as %s (%v)", first, second, err)
		}
	})
}
