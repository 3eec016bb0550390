package table

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	types "github.com/parquet-go/parquet-go/format"
)

// parquet converts a Parquet file to cellFormat and sets the columns.
func (t *Table) parquet(ctx context.Context, b []byte) ([]byte, error) {
	f, err := parquet.OpenFile(bytes.NewReader(b), int64(len(b)), parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true))
	if err != nil {
		return nil, fmt.Errorf("reading a Parquet file: %w", err)
	}
	var writers []valueWriter
	var head [][]byte
	for _, c := range f.Root().Columns() {
		if !c.Leaf() || c.Repeated() {
			return nil, fmt.Errorf("column %s is a list or nested group, but only scalar columns are supported", c.Name())
		}
		name := c.Name()
		if strings.HasPrefix(name, "__index_level_") { // the row names of pandas
			name = ""
		}
		head = append(head, []byte(name))
		writers = append(writers, valueWriterOf(c.Type()))
	}
	if t.columns, err = names(head, false); err != nil {
		return nil, err
	}
	var out cells
	rows := make([]parquet.Row, 256)
	for _, group := range f.RowGroups() {
		if err := writeGroup(ctx, group, rows, writers, &out); err != nil {
			return nil, fmt.Errorf("reading a Parquet file: %w", err)
		}
	}
	return out.text, nil
}

func writeGroup(ctx context.Context, group parquet.RowGroup, rows []parquet.Row, writers []valueWriter, out *cells) error {
	in := group.Rows()
	var cell []byte
	for {
		n, err := in.ReadRows(rows)
		for _, row := range rows[:n] {
			for _, v := range row {
				if cell = cell[:0]; !v.IsNull() {
					cell = writers[v.Column()](cell, v)
				}
				out.add(cell)
			}
			out.endRow()
		}
		if err != nil || ctx.Err() != nil {
			if err == io.EOF {
				err = nil
			}
			return errors.Join(err, ctx.Err(), in.Close())
		}
	}
}

// valueWriter appends a value as text.
type valueWriter func(b []byte, v parquet.Value) []byte

// valueWriterOf returns how the values of a type are written.
func valueWriterOf(t parquet.Type) valueWriter {
	if l := t.LogicalType(); l != nil {
		switch l := l.Value.(type) {
		case *types.DateType:
			return func(b []byte, v parquet.Value) []byte {
				return time.Unix(86400*int64(v.Int32()), 0).UTC().AppendFormat(b, "2006-01-02")
			}
		case *types.TimestampType:
			unit := unitOf(l.Unit)
			return func(b []byte, v parquet.Value) []byte {
				n := v.Int64()
				return time.Unix(n/unit, n%unit*(1e9/unit)).UTC().AppendFormat(b, "2006-01-02 15:04:05")
			}
		case *types.DecimalType:
			return decimalWriter(int(l.Scale))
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
	case parquet.Int96: // Spark timestamp: nanoseconds and Julian day
		return func(b []byte, v parquet.Value) []byte {
			at, first := v.Int96(), time.Unix(0, 0).UTC()
			return first.AddDate(0, 0, int(at[2])-2440588).Add(time.Duration(at.Int64())).AppendFormat(b, "2006-01-02 15:04:05")
		}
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
	bits := binary.LittleEndian.Uint16(v.ByteArray())
	exponent, digits := int(bits>>10&31), float64(bits&1023)
	switch exponent {
	case 0:
		exponent = 1
	case 31:
		digits = math.Inf(1)
		if bits&1023 != 0 {
			digits = math.NaN()
		}
	default:
		digits += 1024
	}
	if bits>>15 == 1 {
		digits = -digits
	}
	return appendFloat(b, math.Ldexp(digits, exponent-25), 32)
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

// decimalWriter writes decimals that are stored as integer multiples of 10^-scale.
func decimalWriter(scale int) valueWriter {
	return func(b []byte, v parquet.Value) []byte {
		n := new(big.Int)
		switch v.Kind() {
		case parquet.Int32:
			n.SetInt64(int64(v.Int32()))
		case parquet.Int64:
			n.SetInt64(v.Int64())
		default: // big-endian two's complement
			raw := v.ByteArray()
			if n.SetBytes(raw); len(raw) > 0 && raw[0] >= 0x80 {
				n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))))
			}
		}
		f, _ := new(big.Rat).SetFrac(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)).Float64()
		if math.IsInf(f, 0) {
			return b
		}
		return appendFloat(b, f, 64)
	}
}
