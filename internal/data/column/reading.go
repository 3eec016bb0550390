package column

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/zone"
)

// Reading specifies how the fields of a column are converted to numbers. It is stored with the model, so that inference parses
// its input as training did.
type Reading struct {
	Comma  bool     `json:"comma,omitempty"`  // the decimal separator is a comma rather than a point
	Open   bool     `json:"open,omitempty"`   // no row had decimals, so Comma does not constrain other files; for dates, no row showed the order
	Unit   string   `json:"unit,omitempty"`   // unit that numbers may carry
	Truth  bool     `json:"truth,omitempty"`  // fields are Booleans, converted to 1 or 0
	Date   string   `json:"date,omitempty"`   // date component that is extracted, one of Parts
	Months bool     `json:"months,omitempty"` // in dates such as 1/2/2024, the month comes first rather than the day
	Absent bool     `json:"absent,omitempty"` // missing-value indicator: 1 if the value is missing, otherwise 0
	Marks  bool     `json:"marks,omitempty"`  // in a categorical column, NA, ? and the like are missing values, not categories
	Signs  bool     `json:"signs,omitempty"`  // categories are matched by FoldSigned instead of Fold
	NA     Marks    `json:"na,omitempty"`     // additional missing-value markers
	Fill   *float64 `json:"fill,omitempty"`   // value imputed for missing values; if nil, they are an error

	Separator string `json:"separator,omitempty"` // between the labels of a multi-label target

	// Zone is the time zone to which a date with an [Offset] is converted, such as Asia/Tokyo, UTC or +09:00. A date
	// without an offset is local time in that zone. If Zone is empty, offsets are ignored.
	Zone  string `json:"zone,omitempty"`
	Naive bool   `json:"naive,omitempty"` // the training rows had times of day, but no offsets

	// ZoneRules is set by dlnode's own packages, and defines a named Zone. If it is nil, as before numerics version 12,
	// the database of the host does.
	ZoneRules *zone.Rules `json:"zone_rules,omitempty"`
}

// Parts lists the date components that can be extracted.
var Parts = []string{"days", "year", "month", "day", "weekday", "hour"}

// ErrMissing is returned for a field without a value.
var ErrMissing = errors.New("the value is missing")

// Number converts a field to a number. missing reports that the value is missing, in which case r.Fill is returned.
func (r *Reading) Number(field []byte) (v float64, missing bool, err error) {
	b := Trim(field)
	if r.NA.Has(b, r.Comma) {
		b = nil
	}
	if r.Absent {
		if IsMissing(b) {
			return 1, true, nil
		}
		return 0, false, nil
	}
	if n, ok := parseSimple(b); ok && !r.Truth && r.Date == "" { // fast path
		return r.value(b, &n)
	}
	if IsMissing(b) {
		if r.Fill == nil {
			return 0, true, ErrMissing
		}
		return *r.Fill, true, nil
	}
	switch {
	case r.Truth:
		yes, ok := ParseTruth(b)
		if !ok {
			return 0, false, fmt.Errorf("%q is not a Boolean (such as yes or no)", Short(b))
		}
		if yes {
			return 1, false, nil
		}
		return 0, false, nil
	case r.Date != "":
		order, first := DayFirst, "day"
		if r.Months {
			order, first = MonthFirst, "month"
		}
		t, read, ok := ParseDate(b, order)
		if !ok {
			return 0, false, fmt.Errorf("%q is not a date", Short(b))
		}
		if read != AnyOrder && read != order {
			return 0, false, fmt.Errorf("%q is not a date with the %s first", Short(b), first)
		}
		t, err = r.inZone(t, b)
		return partOf(t, r.Date), false, err
	}
	n, ok := Parse(b)
	if !ok && infinite(b) {
		return 0, false, fmt.Errorf("%q is out of range for float32", Short(b))
	}
	if !ok && MayBeMissing(b) {
		return 0, false, fmt.Errorf("%q is not a number (to skip such rows, set %s and missing: drop)",
			Short(b), advice.Set("na_values", []string{string(b)}))
	}
	if !ok {
		return 0, false, fmt.Errorf("%q is not a number", Short(b))
	}
	return r.value(b, &n)
}

func (r *Reading) value(b []byte, n *Numeral) (float64, bool, error) {
	switch {
	case n.Mark == Point && r.Comma:
		return 0, false, fmt.Errorf("%q has a decimal point, but the column uses decimal commas", Short(b))
	case n.Mark == Comma && !r.Comma:
		return 0, false, fmt.Errorf("%q has a decimal comma, but the column uses decimal points", Short(b))
	case n.Unit != r.Unit && n.Unit != "":
		return 0, false, fmt.Errorf("%q has a different unit from the rest of the column", Short(b))
	}
	return n.Value(r.Comma), false, nil
}

func partOf(t time.Time, part string) float64 {
	switch part {
	case "year":
		return float64(t.Year())
	case "month":
		return float64(t.Month())
	case "day":
		return float64(t.Day())
	case "weekday": // Monday is 1, as in ISO 8601
		return float64((t.Weekday()+6)%7 + 1)
	case "hour":
		return float64(t.Hour())
	}
	return float64(t.Unix()) / 86400
}

// Validate checks a Reading that was decoded from JSON.
func (r *Reading) Validate() error {
	if r.Date != "" && !slices.Contains(Parts, r.Date) {
		return fmt.Errorf("%q is not a date component (expected one of %s)", r.Date, strings.Join(Parts, ", "))
	}
	if r.Fill != nil && math.Abs(*r.Fill) > math.MaxFloat64 {
		return fmt.Errorf("the fill value for missing values is %v, but must be finite", *r.Fill)
	}
	_, err := r.location()
	return err
}

// Short truncates a field for use in a message.
func Short(b []byte) string {
	const most = 60
	if len(b) <= most {
		return string(b)
	}
	return fmt.Sprintf("%s… (%d bytes)", strings.ToValidUTF8(string(b[:most]), ""), len(b))
}

// Rounded rounds v to six significant digits, the precision that survives normalization and storage as float32.
func Rounded(v float64) float64 {
	rounded, err := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 6, 64), 64)
	if err != nil {
		return v // only values near the float64 maximum overflow
	}
	return rounded
}

// Decimal formats the [Rounded] value, without an exponent unless it is very large or small: 210500, not 2.105e+05.
func Decimal(v float64) string {
	v = Rounded(v)
	if size := math.Abs(v); size >= 1e15 || size > 0 && size < 1e-4 {
		return strconv.FormatFloat(v, 'g', -1, 64)
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}
