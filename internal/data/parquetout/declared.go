package parquetout

import (
	"encoding/hex"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// This file handles the values that a table stores as texts, although they have other types: those of its partitions.

const microseconds = 2 // in Arrow's enum TimeUnit

var declaredTypes = map[string]*Type{
	"string":        String,
	"binary":        leafType(parquet.Leaf(parquet.ByteArrayType), &parquet.Plain, arrowField(binaryID)),
	"boolean":       boolean,
	"byte":          integerType(8),
	"short":         integerType(16),
	"integer":       integerType(32),
	"long":          Int64,
	"float":         Float32,
	"double":        Float64,
	"date":          Date,
	"timestamp":     timestampType(true, arrowField(timestampID, microseconds, "UTC")),
	"timestamp_ntz": timestampType(false, arrowField(timestampID, microseconds)),
}

func integerType(bits int) *Type {
	const signed = 1
	return leafType(parquet.Int(bits), &parquet.Plain, arrowField(intID, bits, signed))
}

func timestampType(isInstant bool, arrow FlatTable) *Type {
	return leafType(parquet.TimestampAdjusted(parquet.Microsecond, isInstant), &parquet.Plain, arrow)
}

func arrowField(typeID int, parameters ...any) FlatTable {
	return FlatTable{FieldTypeID: typeID, FieldType: append(FlatTable{}, parameters...), FieldMetadata: nil}
}

// A decimal has up to maxDigits, and is stored in decimalBytes.
const maxDigits, decimalBytes = 38, 16

// Declared returns the type that has a name in the schemas of Spark and Delta, such as long or decimal(5,2). It returns
// nil for an unknown name.
func Declared(name string) *Type {
	var digits, scale int
	if _, err := fmt.Sscanf(name, "decimal(%d,%d)", &digits, &scale); err != nil {
		return declaredTypes[name]
	}
	if digits < 1 || digits > maxDigits || scale < 0 || scale > digits {
		return nil
	}
	leaf := parquet.Decimal(scale, digits, parquet.FixedLenByteArrayType(decimalBytes))
	return leafType(leaf, &parquet.Plain, arrowField(decimalID, digits, scale))
}

// Parses reports whether a text spells a value of t.
func (t *Type) Parses(text string) bool {
	_, ok := t.parse(text)
	return ok
}

// parse converts a text that is spelled as in the partitions of Delta.
func (t *Type) parse(text string) (_ parquet.Value, ok bool) {
	kind := rootOf(t).typ.Kind()
	switch logical := annotation(rootOf(t).typ).(type) {
	case *format.DateType:
		const secondsPerDay = 86400
		day, err := time.Parse(time.DateOnly, text)
		return parquet.Int32Value(int32(day.Unix() / secondsPerDay)), err == nil
	case *format.TimestampType:
		at, err := time.Parse(time.DateTime, text) // without a zone, it counts as UTC
		if err != nil {
			at, err = time.Parse(time.RFC3339, text)
		}
		_, isMicro := logical.Unit.Value.(*format.MicroSeconds)
		return parquet.Int64Value(at.UnixMicro()), err == nil && isMicro
	case *format.DecimalType:
		value, ok := parseDecimal(text, int(logical.Precision), int(logical.Scale))
		return value, ok && kind == parquet.FixedLenByteArray && rootOf(t).typ.Length() == decimalBytes
	case *format.IntType:
		n, err := strconv.ParseInt(text, 10, int(logical.BitWidth))
		ok = err == nil && logical.IsSigned
		if kind == parquet.Int32 {
			return parquet.Int32Value(int32(n)), ok
		}
		return parquet.Int64Value(n), ok
	}
	switch kind {
	case parquet.Boolean:
		return boolean.parseLabel(text)
	case parquet.Float:
		x, err := strconv.ParseFloat(text, 32)
		return parquet.FloatValue(float32(x)), err == nil
	case parquet.Double:
		x, err := strconv.ParseFloat(text, 64)
		return parquet.DoubleValue(x), err == nil
	}
	if t.IsBinary() && escapedBytes.MatchString(text) {
		decoded, err := hex.DecodeString(strings.ReplaceAll(text, `\u00`, ""))
		return parquet.ByteArrayValue(decoded), err == nil && kind == parquet.ByteArray
	}
	return parquet.ByteArrayValue([]byte(text)), kind == parquet.ByteArray
}

// escapedBytes matches a binary value as delta-rs writes it. Spark writes the bytes themselves.
var escapedBytes = regexp.MustCompile(`^(\\u00[[:xdigit:]]{2})+$`)

// parseDecimal returns a number in units of 10^-scale, as a big-endian two's complement.
func parseDecimal(text string, digits, scale int) (_ parquet.Value, ok bool) {
	const longestExponent = len("-38") // a longer one could exhaust the memory
	if _, exponent, _ := strings.Cut(strings.ToLower(text), "e"); len(exponent) > longestExponent ||
		strings.Trim(text, "+-.0123456789eE") != "" {
		return parquet.Value{}, false
	}
	x, ok := new(big.Rat).SetString(text)
	if !ok {
		return parquet.Value{}, false
	}
	units := x.Mul(x, new(big.Rat).SetInt(powerOfTen(scale))).Num()
	if !x.IsInt() || units.CmpAbs(powerOfTen(digits)) >= 0 {
		return parquet.Value{}, false
	}
	units.Mod(units, new(big.Int).Lsh(big.NewInt(1), 8*decimalBytes))
	return parquet.FixedLenByteArrayValue(units.FillBytes(make([]byte, decimalBytes))), true
}

func powerOfTen(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }
