package table

import (
	"bytes"
	"encoding/base64"
	"math"
	"slices"
	"time"
	_ "time/tzdata" // for machines and containers without a time zone database
)

// Parquet has no types for time zones, durations and categories. Arrow-based programs, such as pandas and Polars,
// record them in the metadata ARROW:schema, a FlatBuffers message that is defined in Arrow's Message.fbs and
// Schema.fbs. This file reads just these facts.

// arrowType is what Arrow's schema adds to the type of a column.
type arrowType struct {
	zone        *time.Location // of a timestamp; may be nil
	perSecond   float64        // units per second of a duration; 0 for other types
	categorical bool           // the column is dictionary-encoded in Arrow, as pandas' categories are
}

// flatBuffer is a FlatBuffers message. Its methods take and return offsets, where -1 stands for an absent value. Reading outside
// the message returns 0, so a corrupt schema is like an absent one.
type flatBuffer []byte

func arrowSchemaOf(metadata string) flatBuffer {
	b, err := base64.StdEncoding.DecodeString(metadata)
	if b = bytes.TrimPrefix(b, []byte{0xff, 0xff, 0xff, 0xff}); err != nil || len(b) < 4 {
		return nil
	}
	return b[4:] // after the length
}

// typeOf returns the type of column i.
func (b flatBuffer) typeOf(i int) (t arrowType, err error) {
	const (
		messageHeader, schemaFields, fieldTypeID, fieldType = 2, 1, 2, 3
		fieldDictionary                                     = 4
		timestampID, timestampZone                          = 10, 1
		durationID, durationUnit                            = 18, 0
	)
	fields := b.follow(b.field(b.follow(b.field(b.follow(0), messageHeader)), schemaFields))
	if i >= b.int(fields, 4) {
		return t, nil
	}
	field := b.follow(fields + 4 + 4*i)
	t.categorical = b.field(field, fieldDictionary) >= 0
	details := b.follow(b.field(field, fieldType))
	switch b.int(b.field(field, fieldTypeID), 1) {
	case timestampID:
		t.zone, err = timeZone(b.string(b.follow(b.field(details, timestampZone))))
	case durationID:
		t.perSecond = 1e3
		if b.field(details, durationUnit) >= 0 {
			t.perSecond = math.Pow10(3 * b.int(b.field(details, durationUnit), 2))
		}
	}
	return t, err
}

// timeZone returns the zone with a name such as Asia/Tokyo or +09:00, or nil if the name is empty.
func timeZone(name string) (*time.Location, error) {
	if name == "" {
		return nil, nil
	}
	if t, err := time.Parse("-07:00", name); err == nil {
		_, offset := t.Zone()
		return time.FixedZone(name, offset), nil
	}
	return time.LoadLocation(name)
}

// int returns the little-endian integer of size bytes at an offset. One of 4 bytes is signed.
func (b flatBuffer) int(at, size int) int {
	if at < 0 || at > len(b)-size {
		return 0
	}
	var v int32
	for _, c := range slices.Backward(b[at : at+size]) {
		v = v<<8 | int32(c)
	}
	return int(v)
}

// follow returns the target of the reference at an offset.
func (b flatBuffer) follow(at int) int { return at + b.int(at, 4) }

// field returns the offset of field i of the table at an offset.
func (b flatBuffer) field(table, i int) int {
	vtable, entry := table-b.int(table, 4), 4+2*i
	if entry >= b.int(vtable, 2) || b.int(vtable+entry, 2) == 0 {
		return -1
	}
	return table + b.int(vtable+entry, 2)
}

func (b flatBuffer) string(at int) string {
	if n := b.int(at, 4); n > 0 && n <= len(b)-at-4 {
		return string(b[at+4:][:n])
	}
	return ""
}
