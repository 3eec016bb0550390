package tabular

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

var oddNumbers = []float64{
	math.NaN(), -999, 1.234, math.Copysign(0, -1), 0, 1, 0.1, -123.456, 20240131, 1 << 24, 1 << 53, 1<<52 - 0.5, 1 << 62,
	0x1p-64, 0x1.fp-65, 1e-40, 5e-324, 1e30, math.MaxFloat32, 1e39, 1.234e300, math.Inf(1), math.Inf(-1),
}

var usualNumbers = []func(*rand.Rand) float64{
	func(r *rand.Rand) float64 { return r.NormFloat64() },
	func(r *rand.Rand) float64 { return math.Ldexp(r.NormFloat64(), r.IntN(140)-80) },
	func(r *rand.Rand) float64 { return float64(r.IntN(9000)) / 1000 },
	func(r *rand.Rand) float64 { return float64(r.IntN(9)) / 2 },
	func(r *rand.Rand) float64 { return float64(r.IntN(2)) },
	func(r *rand.Rand) float64 { return float64(20240101 + r.IntN(28)) },
}

// numberTypes has the zero of each column of a drawn table. The last is the target.
var numberTypes = []any{float64(0), float32(0), int64(0), int32(0), float32(0)}

// storedAs converts a number to the type of zero, and returns its text too. What an integer cannot hold becomes null.
func storedAs(zero any, v float64) (any, string) {
	switch {
	case zero == float64(0):
		return v, string(columnar.AppendFloat(nil, v, 64))
	case zero == float32(0):
		return float32(v), string(columnar.AppendFloat(nil, float64(float32(v)), 32))
	case zero == int64(0) && math.Abs(v) <= 1<<62: // a large odd integer is no float64
		return int64(v) | 1, strconv.FormatInt(int64(v)|1, 10)
	case zero == int32(0) && math.Abs(v) <= math.MaxInt32:
		return int32(v), strconv.Itoa(int(v))
	}
	return nil, ""
}

// drawNumbers returns one table as Parquet and as CSV. Neither has a header line, so their rows have the same lines.
func drawNumbers(t *rapid.T) (file, text []byte) {
	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	lines := make([][]string, rapid.IntRange(20, 150).Draw(t, "rows"))
	var columns []parquetfile.Column
	for at, zero := range numberTypes {
		c := parquetfile.Column{Name: strconv.Itoa(at + 1), Zero: zero, Dictionary: random.IntN(2) == 0}
		usual := usualNumbers[random.IntN(len(usualNumbers))]
		odd := rapid.SliceOfN(rapid.SampledFrom(oddNumbers), 0, 4).Draw(t, "odd")
		for i := range lines {
			v := usual(random)
			isInner := i > 2 && i < len(lines)-3 // in CSV, other rows with gaps may be taken for titles or footnotes
			if k := random.IntN(40); k < len(odd) && isInner {
				v = odd[k]
			}
			value, field := storedAs(zero, v)
			if field == "" && i%2 == 0 {
				value = nil
			}
			c.Values, lines[i] = append(c.Values, value), append(lines[i], field)
		}
		columns = append(columns, c)
	}
	for _, fields := range lines {
		text = fmt.Appendln(text, strings.Join(fields, ","))
	}
	file, err := parquetfile.EncodeValues(columns, 10+random.IntN(200))
	if err != nil {
		t.Fatal(err)
	}
	return file, text
}

func drawOptions(t *rapid.T) Options {
	one := func(name string, values ...string) string { return rapid.SampledFrom(values).Draw(t, name) }
	o := Options{
		Target: "5", TargetType: "number", NormalizeTarget: "standard", Dates: "days", DateOrder: "auto", IDBins: 64,
		Numerics:  rapid.SampledFrom([]int{numerics.Newest, 10}).Draw(t, "numerics"),
		Normalize: one("normalize", "standard", "minmax", "none"),
		Missing:   one("missing", "median", "mean", "drop", "error"),
		Decimal:   one("decimal", "auto", "auto", "auto", "point", "comma"),
		Log1p:     strings.Fields(one("log1p", "", "", "1")),
		Names:     strings.Fields(one("names", "", "", "2")),
		IDs:       strings.Fields(one("ids", "", "", "3")),
		Indicator: rapid.Bool().Draw(t, "indicator"),
	}
	for value := range strings.FieldsSeq(one("na_values", "", "-999.0 0.1", "1.234 0", "+Inf 1kg 0,5")) {
		o.NAValues = append(o.NAValues, NAValue{Value: value})
	}
	return o
}

// A transcript lists all that is computed from a table. Printing a float keeps its bits.
type transcript []string

func (all *transcript) add(values ...any) { *all = append(*all, fmt.Sprintf("%+v", values)) }

func (all *transcript) addSurveys(ctx context.Context, r *source.Records) error {
	surveys, err := Table{r}.SurveyAll(ctx, r.Train)
	for at, s := range surveys {
		all.add(s.Rows, s.Kind(), s.Missing, s.Blank, s.Others, s.Endless, s.AllIntegers(), s.AllCodes())
		all.add(s.Seen(column.Whole), s.Seen(column.Point), s.Seen(column.PointOrGroup), s.Parts(false))
		if stats := s.Stats(false); stats.N > 0 {
			all.add(stats.N, stats.Low, stats.High)
			all.add(stats.Moments())
		}
		if s.Parts(false).N > 0 && err == nil {
			s, err = Table{r}.SurveyText(ctx, r.Train, at)
		}
		all.add(s.Distinct())
	}
	return err
}

func (all *transcript) addSamples(ctx context.Context, r *source.Records, o Options) error {
	var log diag.Log
	fitted, err := Fit(ctx, r, o, new(imagefile.Budget), &log)
	if all.add(err, log, r.Keys, r.Train); err != nil {
		return nil
	}
	transform, err := json.Marshal(fitted.Transform)
	marks := regexp.MustCompile(`,"marks":true|"marks":true,?`) // only CSV needs NA to stand for null
	all.add(marks.ReplaceAllString(string(transform), ""), err)
	rows, out := split.Permutation(0, 0, r.Len()), Output{
		Sample:  func(row int, s *Sample) error { all.add(row, *s); return nil },
		Invalid: func(row int, cause error) error { all.add(row, cause); return nil },
	}
	err = fitted.coder().Encode(ctx, rows, out)
	r.Clean = nil // as in inference, where the encoder finds the markers
	return errors.Join(err, fitted.coder().Encode(ctx, rows, out))
}

func TestNumbersMeanTheSameAsTheirText(t *testing.T) {
	t.Parallel()
	path, numeric := filepath.Join(t.TempDir(), "table"), make([]bool, len(numberTypes))
	findNumbers := func(b *source.Batch) error {
		for k := range numeric {
			numeric[k] = numeric[k] || b.Columns[k].Numbers != nil
		}
		return nil
	}
	rapid.Check(t, func(t *rapid.T) {
		ctx, o := t.Context(), drawOptions(t)
		read := func(content []byte) (all transcript) {
			table := source.Table{Path: path, Shuffle: 1, TestSplit: 0.4, Skip: true}
			table.Format.NoHeader, table.Format.Numerics = true, o.Numerics
			err := errors.Join(os.WriteFile(path, content, 0o600), table.With(ctx, func(r *source.Records) error {
				err := r.EachBatch(ctx, []int{0}, split.Permutation(0, 0, len(numeric)), findNumbers)
				return errors.Join(err, all.addSurveys(ctx, r), all.addSamples(ctx, r, o))
			}))
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		file, text := drawNumbers(t)
		if diff := cmp.Diff(read(text), read(file)); diff != "" {
			t.Fatalf("-CSV +Parquet:\n%s", diff)
		}
	})
	if slices.Contains(numeric, false) {
		t.Errorf("only these columns held numbers: %v", numeric)
	}
}
