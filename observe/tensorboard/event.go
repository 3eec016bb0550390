package tensorboard

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// The messages are those of TensorBoard's event.proto and summary.proto. Only what dlnode writes has names here.
//
//	Event         wall_time 1, step 2, file_version 3, summary 5, session_log 7
//	Summary       value 1
//	Summary.Value tag 1, simple_value 2, image 4, histo 5, tensor 8, metadata 9
//	SessionLog    status 1

const (
	fileVersion  = "brain.Event:2"
	sessionStart = 1 // SessionLog.START: discards all earlier events
)

// value is a Summary.Value.
type value []byte

func newValue(tag string) value {
	return protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), tag)
}

// scalar is a number.
func scalar(tag string, v float64) value {
	return protowire.AppendFixed32(protowire.AppendTag(newValue(tag), 2, protowire.Fixed32Type), math.Float32bits(float32(v)))
}

// pngImage returns the value for a PNG image.
func pngImage(tag string, height, width int, png []byte) value {
	var m []byte
	m = appendVarint(m, 1, uint64(height))
	m = appendVarint(m, 2, uint64(width))
	m = appendVarint(m, 3, 4) // RGBA
	m = appendBytes(m, 4, png)
	return appendBytes(newValue(tag), 4, m)
}

func appendVarint(b []byte, field protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
}

func appendBytes(b []byte, field protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), v)
}

func appendDouble(b []byte, field protowire.Number, v float64) []byte {
	return protowire.AppendFixed64(protowire.AppendTag(b, field, protowire.Fixed64Type), math.Float64bits(v))
}

// appendEvent appends an Event whose Summary has one value. at is in milliseconds since 1970.
func appendEvent(b []byte, at, step int64, v value) []byte {
	b = appendVarint(appendDouble(b, 1, float64(at)/1000), 2, uint64(step))
	size := protowire.SizeTag(1) + protowire.SizeBytes(len(v))
	b = protowire.AppendVarint(protowire.AppendTag(b, 5, protowire.BytesType), uint64(size))
	return appendBytes(b, 1, v)
}

// event holds the fields of an Event that identify its content.
type event struct {
	step    int64
	value   value   // the first one; a part of the message
	tag     string  // of the first value; "" if there is none
	scalar  float32 // of the first value; 0 if it is none
	summary bool    // the first value is a histogram or an image
	starts  bool    // it is a SessionLog.START
}

// parseEvent parses an Event. An invalid message gives an event without a tag.
func parseEvent(b []byte) (e event) {
	fields(b, func(field protowire.Number, v uint64, bytes []byte) {
		switch field {
		case 2:
			e.step = int64(v)
		case 5:
			e.parseSummary(bytes)
		case 7:
			fields(bytes, func(field protowire.Number, v uint64, _ []byte) {
				e.starts = e.starts || field == 1 && v == sessionStart
			})
		}
	})
	return e
}

func (e *event) parseSummary(b []byte) {
	fields(b, func(_ protowire.Number, _ uint64, value []byte) {
		if e.tag != "" {
			return
		}
		e.value = value
		fields(value, func(field protowire.Number, v uint64, bytes []byte) {
			switch field {
			case 1:
				e.tag = string(bytes)
			case 2:
				e.scalar = math.Float32frombits(uint32(v))
			case 4, 5:
				e.summary = true
			}
		})
	})
}

// fields calls f with the number or the bytes of each field of a message. It stops at the first invalid field.
func fields(b []byte, f func(field protowire.Number, v uint64, bytes []byte)) {
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return
		}
		b = b[n:]
		var v uint64
		var bytes []byte
		switch kind {
		case protowire.VarintType:
			v, n = protowire.ConsumeVarint(b)
		case protowire.Fixed32Type:
			var v32 uint32
			v32, n = protowire.ConsumeFixed32(b)
			v = uint64(v32)
		case protowire.Fixed64Type:
			v, n = protowire.ConsumeFixed64(b)
		case protowire.BytesType:
			bytes, n = protowire.ConsumeBytes(b)
		default:
			return
		}
		if n < 0 {
			return
		}
		f(field, v, bytes)
		b = b[n:]
	}
}
