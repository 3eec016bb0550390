package infer

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/big"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/nested"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

type (
	userID  int32
	celsius float32
	wrapped struct{ value any } // a Valuer, which fails if it holds an error
)

func (c celsius) String() string { return "warm" }

func (w wrapped) Value() (driver.Value, error) {
	err, _ := w.value.(error)
	return w.value, err
}

// encodeValue encodes a row that has a value in one column, and no others.
func encodeValue(t *testing.T, name string, value any) (x []float32, warnings []column.Warning, err error) {
	table := &dataset.Columns{IDs: []tabular.IDColumn{{Name: "id"}}, IDBins: tabular.MaxIDBins}
	table.Nested = []nested.Shape{{Name: "user", Keys: []nested.Shape{{Name: "taste", Len: 2}}}}
	reads := map[string]column.Reading{
		"amount": {Comma: true}, "instant": {Date: "hour", Zone: "+09:00"}, "clock": {Date: "hour", Naive: true},
		"user.taste.0": {}, "user.taste.1": {},
	}
	row := Row{"id": nil, "user": nil, "ignored": make(chan int)}
	for _, name := range slices.Sorted(maps.Keys(reads)) {
		read := reads[name]
		read.Fill, row[name] = new(-1.0), nil
		table.Columns = append(table.Columns, dataset.Column{Name: name, Scale: 1, Read: &read})
	}
	var r rowReader
	r.init(table)
	x, row[name] = make([]float32, table.Len()), value
	err = r.encode(t.Context(), row, x, func(w column.Warning) { warnings = append(warnings, w) })
	return x, warnings, err
}

func TestARowIsReadByItsValues(t *testing.T) {
	t.Parallel()
	noon := time.Date(2024, 1, 31, 12, 0, 0, 0, time.FixedZone("", 3600))
	for _, c := range []struct {
		column, field string
		values        []any
	}{
		{"id", "17", []any{
			[]byte("17"), sql.RawBytes("17"), userID(17), new(new(17)), new(any(17.0)), big.NewInt(17),
			wrapped{[]byte("17")}, sql.NullString{String: "17", Valid: true}, &sql.NullInt32{Int32: 17, Valid: true},
		}},
		{"id", "", []any{sql.NullString{String: "17"}, (*sql.NullInt64)(nil), []byte(nil), wrapped{}, math.NaN()}},
		{"id", "18446744073709551615", []any{sql.Null[uint64]{V: math.MaxUint64, Valid: true}}},
		{"id", "0.1", []any{sql.Null[float32]{V: 0.1, Valid: true}}},
		{"id", "March", []any{time.March, new(time.March), sql.Null[time.Month]{V: 3, Valid: true}}},
		{"id", "10.0.0.1", []any{net.IPv4(10, 0, 0, 1)}},
		{"id", "data:application/octet-stream;base64,AAE=", []any{[]byte{0, 1}}},
		{"amount", "1,125", []any{celsius(1.125), json.Number("1.125"), wrapped{1.125}, 1125 * time.Millisecond}},
		{"instant", "2024-01-31 20:00", []any{noon, noon.UTC(), &noon, sql.NullTime{Time: noon, Valid: true}}},
		{"clock", "2024-01-31 12:00", []any{noon}},
		{"user", `{"taste": [1.125, null]}`, []any{
			Row{"taste": []float64{1.125, math.NaN()}},
			map[string][2]sql.NullFloat64{"taste": {{Float64: 1.125, Valid: true}}},
			json.RawMessage(`{"taste":[1.125,null]}`),
		}},
	} {
		want, _, err := encodeValue(t, c.column, c.field)
		if err != nil {
			t.Fatal(err)
		}
		for _, value := range c.values {
			got, warnings, err := encodeValue(t, c.column, value)
			if err != nil || warnings != nil || !slices.Equal(got, want) {
				t.Errorf("%#v gives %v (%v, %v), but %q gives %v", value, got, warnings, err, c.field, want)
			}
		}
	}
}

func TestARowIsRejectedIfItsMeaningIsUnknown(t *testing.T) {
	t.Parallel()
	table := &dataset.Columns{IDs: []tabular.IDColumn{{Name: "id", Long: true}}, IDBins: 1}
	table.Columns = []dataset.Column{{Name: "day", Scale: 1, Read: &column.Reading{Date: "month", Open: true}}}
	month := func(order string, row Row) (float32, error) {
		pre := &dataset.Preprocessing{Input: []int{2}, Preprocess: &dataset.Preprocess{Table: table}}
		sample, err := row.sample(t.Context(), &Model{pre: pre, options: Options{DateOrder: order}})
		if err != nil {
			t.Fatal(err)
		}
		x := make([]float32, 2)
		err = sample.Decode(x, nil)
		return x[1], err
	}
	row := Row{"id": 1, "day": "07/01/2024"}
	if _, err := month("", row); !errors.Is(err, ErrAmbiguousDate) {
		t.Errorf("without an order: got %v", err)
	}
	for order, want := range map[string]float32{"day": 1, "month": 7} {
		if got, err := month(order, row); got != want || err != nil {
			t.Errorf("with the %s first: got %v (%v), want %v", order, got, err, want)
		}
	}
	_, err := month("", Row{"id": 1234567890123456789.0, "day": "2024-07-01"})
	if !strings.Contains(fmt.Sprint(err), "lost digits") {
		t.Errorf("with a rounded ID: got %v", err)
	}
}

func TestARowNamesTheColumnOfADoubtfulValue(t *testing.T) {
	t.Parallel()
	cycle := Row{}
	cycle["next"] = cycle
	for _, value := range []any{struct{ ID int }{17}, []int{17}, 17i, t.Name, wrapped{io.EOF}, cycle} {
		if _, _, err := encodeValue(t, "id", value); !strings.HasPrefix(fmt.Sprint(err), "column id: ") {
			t.Errorf("%T: got %v", value, err)
		}
	}
	for _, value := range []any{float32(123456789), 1234567890123456789.0} {
		if _, got, err := encodeValue(t, "id", value); len(got) != 1 || got[0].Kind != column.AlteredID {
			t.Errorf("%T: got %v (%v)", value, got, err)
		}
	}
}
