package parquetout

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"
)

// Labels returns the type of some texts and the packed value of each, if all are integers, decimals or booleans.
// Otherwise the type is nil.
func Labels(texts []string) (*Type, map[string]string) {
	for _, t := range []*Type{Int64, Float64, boolean} {
		packed, fits := map[string]string{}, true
		for i := 0; fits && i < len(texts); i++ {
			var v parquet.Value
			v, fits = t.parseLabel(texts[i])
			packed[texts[i]] = string(Packer{lift: 1}.Append(nil, 0, v))
		}
		if fits {
			return t, packed
		}
	}
	return nil, nil
}

// decimal matches no code such as 007 or 1e5, and no integer that a float would round.
var decimal = regexp.MustCompile(`^-?(0|[1-9]\d{0,14})(\.\d+)?$`)

func (t *Type) parseLabel(text string) (_ parquet.Value, ok bool) {
	switch t {
	case Int64:
		n, err := strconv.ParseInt(text, 10, 64)
		return parquet.Int64Value(n), err == nil && strconv.FormatInt(n, 10) == text
	case Float64:
		x, err := strconv.ParseFloat(text, 64)
		return parquet.DoubleValue(x), err == nil && decimal.MatchString(text)
	}
	isTrue := strings.EqualFold(text, "true")
	return parquet.BooleanValue(isTrue), isTrue || strings.EqualFold(text, "false")
}
