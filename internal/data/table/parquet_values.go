package table

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	types "github.com/parquet-go/parquet-go/format"

	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// This file converts the scalar values of Parquet files to text.

// valueWriter appends a value as text.
type valueWriter func(b []byte, v parquet.Value) []byte

// typedWriterOf returns how the values of a type are written since numerics version 4. Durations are written in
// seconds, and binary data as data URLs. Timestamps are left to the caller.
func typedWriterOf(t parquet.Type, h hint) valueWriter {
	if l := t.LogicalType(); l != nil {
		switch l := l.Value.(type) {
		case *types.TimeType:
			if h.elapsed {
				return durationWriter(time.Second / time.Duration(unitOf(l.Unit)))
			}
			return timeWriter(unitOf(l.Unit), time.UTC, "15:04:05.999999999")
		case *types.UUIDType:
			return appendUUID
		case *types.StringType, *types.DecimalType, *types.Float16Type:
			return valueWriterOf(t)
		}
	}
	switch {
	case isSigned(t) && h.unit > 0:
		return durationWriter(h.unit)
	case t.Kind() == parquet.ByteArray, t.Kind() == parquet.FixedLenByteArray:
		return func(b []byte, v parquet.Value) []byte { return columnar.AppendBytes(b, v.ByteArray()) }
	}
	return valueWriterOf(t)
}

// isString reports whether a type is declared as text.
func isString(t parquet.Type) bool {
	return t.Kind() == parquet.ByteArray && isLogical[*types.StringType](t)
}

// isSigned reports whether a type is a signed integer.
func isSigned(t parquet.Type) bool {
	if l, ok := logical[*types.IntType](t); ok {
		return l.IsSigned
	}
	return t.LogicalType() == nil && (t.Kind() == parquet.Int32 || t.Kind() == parquet.Int64)
}

// floatBits returns the size of the types FLOAT and DOUBLE, and 0 for others.
func floatBits(t parquet.Type) int {
	if t.Kind() == parquet.Float || t.Kind() == parquet.Double {
		return t.Length()
	}
	return 0
}

func appendUUID(b []byte, v parquet.Value) []byte {
	id := append(make([]byte, 0, 16), v.ByteArray()...)
	return fmt.Appendf(b, "%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:16])
}

// durationWriter writes multiples of a unit in seconds.
func durationWriter(unit time.Duration) valueWriter {
	seconds, perSecond := float64(max(1, unit/time.Second)), float64(max(1, time.Second/unit))
	return func(b []byte, v parquet.Value) []byte {
		n := v.Int64()
		if v.Kind() == parquet.Int32 {
			n = int64(v.Int32())
		}
		return appendFloat(b, float64(n)*seconds/perSecond, 64)
	}
}

// appendInterval appends the seconds of an INTERVAL, which consists of unsigned months, days and milliseconds.
func appendInterval(b []byte, v parquet.Value) []byte {
	var milliseconds uint64
	for i, unit := range [...]time.Duration{month, 24 * time.Hour, time.Millisecond} {
		milliseconds += uint64(binary.LittleEndian.Uint32(v.ByteArray()[4*i:])) * uint64(unit.Milliseconds())
	}
	return appendFloat(b, float64(milliseconds)/1e3, 64)
}

// timestampOf returns the units per second of a timestamp, or 0 for another type. Spark stores instants as INT96.
func timestampOf(t parquet.Type) (perSecond int64, isInstant bool) {
	if l, ok := logical[*types.TimestampType](t); ok {
		return unitOf(l.Unit), l.IsAdjustedToUTC
	}
	if t.Kind() == parquet.Int96 {
		return 1e9, true
	}
	return 0, false
}

const timestampLayout = "2006-01-02 15:04:05.999999999"

// instantWriter writes local times with their offsets. An offset has seconds only before its zone was standardized.
func instantWriter(perSecond int64, zone *time.Location) valueWriter {
	write := timeWriter(perSecond, zone, timestampLayout+"-07:00:00")
	return func(b []byte, v parquet.Value) []byte { return bytes.TrimSuffix(write(b, v), []byte(":00")) }
}

// timeWriter writes times that are stored as units since 1970, where a second has perSecond units. The type Int96 of
// Spark holds a Julian day and the units since midnight instead.
func timeWriter(perSecond int64, zone *time.Location, layout string) valueWriter {
	return func(b []byte, v parquet.Value) []byte {
		n, days := v.Int64(), int64(0)
		if v.Kind() == parquet.Int96 {
			n, days = v.Int96().Int64(), int64(v.Int96()[2])-2440588
		}
		return time.Unix(86400*days+n/perSecond, n%perSecond*(1e9/perSecond)).In(zone).AppendFormat(b, layout)
	}
}

// appendDataURL appends the contents of a file as a data URL (RFC 2397).
func appendDataURL(b, file []byte) []byte {
	return base64.StdEncoding.AppendEncode(fmt.Appendf(b, "data:%s;base64,", http.DetectContentType(file)), file)
}

// valueWriterOf returns how the values of a type are written in numerics version 3, and later unless typedWriterOf overrides it.
func valueWriterOf(t parquet.Type) valueWriter {
	if l := t.LogicalType(); l != nil {
		switch l := l.Value.(type) {
		case *types.DateType:
			return func(b []byte, v parquet.Value) []byte {
				return time.Unix(86400*int64(v.Int32()), 0).UTC().AppendFormat(b, "2006-01-02")
			}
		case *types.TimestampType:
			return timeWriter(unitOf(l.Unit), time.UTC, "2006-01-02 15:04:05")
		case *types.DecimalType:
			return roundedDecimalWriter(int(l.Scale))
		case *types.Float16Type:
			return appendHalf
		case *types.IntType:
			if !l.IsSigned && l.BitWidth == 64 {
				return func(b []byte, v parquet.Value) []byte { return strconv.AppendUint(b, v.Uint64(), 10) }
			} else if !l.IsSigned {
				return func(b []byte, v parquet.Value) []byte { return strconv.AppendUint(b, uint64(v.Uint32()), 10) }
			}
		}
	}
	switch t.Kind() {
	case parquet.Boolean:
		return func(b []byte, v parquet.Value) []byte { return strconv.AppendBool(b, v.Boolean()) }
	case parquet.Int32:
		return func(b []byte, v parquet.Value) []byte { return strconv.AppendInt(b, int64(v.Int32()), 10) }
	case parquet.Int64:
		return func(b []byte, v parquet.Value) []byte { return strconv.AppendInt(b, v.Int64(), 10) }
	case parquet.Int96:
		return timeWriter(1e9, time.UTC, "2006-01-02 15:04:05")
	case parquet.Float:
		return func(b []byte, v parquet.Value) []byte { return appendFloat(b, float64(v.Float()), 32) }
	case parquet.Double:
		return func(b []byte, v parquet.Value) []byte { return appendFloat(b, v.Double(), 64) }
	case parquet.ByteArray:
		return func(b []byte, v parquet.Value) []byte { return append(b, v.ByteArray()...) }
	}
	return func(b []byte, v parquet.Value) []byte { return append(b, v.String()...) }
}

// appendHalf appends a float16.
func appendHalf(b []byte, v parquet.Value) []byte {
	return appendFloat(b, ndarray.Float16.Convert(ndarray.Bits(v.ByteArray(), 2)), 32)
}

// unitOf returns the number of units per second.
func unitOf(u types.TimeUnit) int64 {
	switch u.Value.(type) {
	case *types.MilliSeconds:
		return 1e3
	case *types.MicroSeconds:
		return 1e6
	}
	return 1e9
}

// decimalWriter writes decimals exactly, without the zeros at the end of their fractions.
func decimalWriter(scale int) valueWriter {
	return func(b []byte, v parquet.Value) []byte {
		text := decimalOf(v, scale).FloatString(scale)
		if scale > 0 {
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
		return markDecimals(append(b, text...), len(b))
	}
}

// roundedDecimalWriter writes decimals under the rule numerics.RoundedDecimals.
func roundedDecimalWriter(scale int) valueWriter {
	return func(b []byte, v parquet.Value) []byte {
		f, _ := decimalOf(v, scale).Float64()
		if math.IsInf(f, 0) {
			return b
		}
		return appendFloat(b, f, 64)
	}
}

// decimalOf returns a decimal that is stored as an integer multiple of 10^-scale.
func decimalOf(v parquet.Value, scale int) *big.Rat {
	n := new(big.Int)
	switch v.Kind() {
	case parquet.Int32:
		n.SetInt64(int64(v.Int32()))
	case parquet.Int64:
		n.SetInt64(v.Int64())
	default: // big-endian two's complement
		raw := v.ByteArray()
		n.SetBytes(raw)
		if len(raw) > 0 && raw[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))))
		}
	}
	return new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil))
}
