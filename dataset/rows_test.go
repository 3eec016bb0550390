package dataset

import (
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// TestTheDecimalSeparatorOfAnInferenceTableIsDetected reads a number in tables for models that were trained on others.
func TestTheDecimalSeparatorOfAnInferenceTableIsDetected(t *testing.T) {
	const (
		whole  = "km;price\n81734;1\n120000;2\n95500;3\n"
		points = "km,price\n81.5,1\n120.25,2\n95,3\n"
		commas = "km;price\n81,5;1\n120,25;2\n95;3\n"
		both   = "column km: \"81.734\" in line 2 is ambiguous"
	)
	for _, c := range []struct{ trained, text, decimal, want string }{
		{whole, "km;price\n81.734;1\n", "auto", both},
		{whole, "km,price\n81.734,1\n", "auto", both},
		{whole, "km;price\n81.734;1\n", "comma", "81734"},
		{whole, "km;price\n81.734;1\n", "point", "81.734"},
		{whole, "km;price\n81.734;1,5\n", "auto", "81734"},
		{whole, "km;price\n81.734;1\n1.234.567;1\n", "auto", "81734"},
		{points, "km,price\n81.734,1\n", "auto", "81.734"},
		{points, "km;price\n81,734;1\n", "auto", both[:10]},
		{points, "km;price\n81,7;1\n", "auto", "81.7"},
		{commas, "km;price\n81.734;1\n", "auto", "81734"},
		{commas, "km;price\n81,734;1\n", "auto", "81.734"},
		{commas, "km,price\n81.734,1\n", "auto", both},
		{commas, "km,price\n81.5,1\n", "auto", "81.5"},
	} {
		spec := csvOf(t, c.trained, "price")
		d, _, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Target: "number"})
		if err != nil {
			t.Fatal(err)
		}
		steps := PreprocessingOf(d.Info())
		if err := Close(d); err != nil {
			t.Fatal(err)
		}
		got := ""
		rows, err := (&Table{Delimiter: "auto", Header: true}).Rows(t.Context(), strings.NewReader(c.text), numerics.Newest)
		if err != nil {
			t.Fatal(err)
		}
		if encode, err := rows.Encoder(t.Context(), steps, c.decimal, "say it"); err != nil {
			got = err.Error()
		} else {
			fields, _, err := rows.Next()
			if err != nil {
				t.Fatal(err)
			}
			x := make([]float32, 1)
			if _, err := encode(fields, x); err != nil {
				t.Fatal(err)
			}
			b, err := json.Marshal(x[0])
			if err != nil {
				t.Fatal(err)
			}
			got = string(b)
		}
		if got != c.want && !(strings.HasPrefix(c.want, "column") && strings.HasPrefix(got, c.want)) {
			t.Errorf("%q, decimal: %s, after %q:\n got %s\nwant %s", c.text, c.decimal, c.trained, got, c.want)
		}
	}
}

func TestRowsReportEveryInvalidRowWithItsLine(t *testing.T) {
	const valid, invalid = 600, 10_500
	text := "a,b\n" + strings.Repeat("1,2\n", valid) + strings.Repeat("1\n", invalid) + "3,4\n"
	rows, err := (&Table{Delimiter: "auto", Header: true}).Rows(t.Context(), strings.NewReader(text), numerics.Newest)
	if err != nil {
		t.Fatal(err)
	}
	for want := 2; want <= valid+invalid+2; want++ {
		_, line, err := rows.Next()
		if broken := want > valid+1 && want <= valid+invalid+1; line != want || errors.As(err, new(*BrokenRow)) != broken {
			t.Fatalf("line %d, want %d: %v", line, want, err)
		}
	}
	if _, _, err := rows.Next(); err != io.EOF || rows.Close() != nil {
		t.Errorf("after the last row: %v", err)
	}
}

// The encoder of a stream sees only the first block, whose values may not show the decimal separator.
func TestAnAmbiguousNumberInALaterBlockIsResolvedOrReported(t *testing.T) {
	const points = "km,price\n81.5,1\n120000.25,2\n95,3\n"
	d, _ := opened(t, csvOf(t, points, "price"), Env{CacheDir: t.TempDir(), Target: "number"})
	for _, c := range []struct {
		first, decimal string
		want           float32
		warned         bool
	}{
		{"km;price\n90;1\n", "auto", 81734, true},
		{"km;price\n90;1,5\n", "auto", 81.734, false},
		{"km;price\n90;1\n", "comma", 81.734, false},
		{"km,price\n90,1\n", "auto", 81734, false},
	} {
		rows, err := (&Table{Delimiter: "auto", Header: true}).Rows(t.Context(), strings.NewReader(c.first), numerics.Newest)
		if err != nil {
			t.Fatal(err)
		}
		encode, err := rows.RowEncoder(t.Context(), PreprocessingOf(d.Info()), c.decimal, "")
		if err != nil {
			t.Fatal(err)
		}
		x, warned := make([]float32, 1), false
		if err := encode([]string{"81,734", "1"}, x, func(Warning) { warned = true }); err != nil || x[0] != c.want || warned != c.warned {
			t.Errorf("%+v: got %v, warned %v, %v", c, x[0], warned, err)
		}
	}
}
