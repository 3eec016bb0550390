package journal

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/dlnode/dlnode/train/report"
)

// decode reads a line. Nearly all lines are steps, which decodeStep reads several times as fast as package json.
func decode(line []byte, r *Record) error {
	*r = Record{}
	if decodeStep(line, r) {
		return nil
	}
	*r = Record{}
	return json.Unmarshal(line, r)
}

// decodeStep reads a step as the Writer writes it. It returns false for any other line.
func decodeStep(line []byte, r *Record) bool {
	rest, ok := bytes.CutPrefix(line, []byte(`{"t":"step"`))
	r.T = "step"
	for ok && len(rest) > 0 && rest[0] == ',' {
		var name, value []byte
		if name, value, rest, ok = cutField(rest[1:]); ok {
			ok = r.set(string(name), value)
		}
	}
	return ok && string(rest) == "}"
}

// cutField splits `"name":value,...` after the value, which must be a number, a list of numbers, or a string without escapes. A string loses its
// quotes.
func cutField(text []byte) (name, value, rest []byte, ok bool) {
	text, ok = bytes.CutPrefix(text, []byte(`"`))
	if !ok {
		return nil, nil, nil, false
	}
	name, text, ok = bytes.Cut(text, []byte(`":`))
	if ok && len(text) > 0 && text[0] == '"' {
		value, rest, ok = bytes.Cut(text[1:], []byte(`"`))
		return name, value, rest, ok && bytes.IndexByte(value, '\\') < 0
	}
	if bytes.HasPrefix(text, []byte("[")) {
		end := bytes.IndexByte(text, ']') + 1
		return name, text[:end], text[end:], end > 0
	}
	end := bytes.IndexByte(text, ',')
	if end < 0 {
		end = bytes.IndexByte(text, '}')
	}
	if !ok || end < 0 {
		return nil, nil, nil, false
	}
	return name, text[:end], text[end:], true
}

// set sets a field of a step. It returns false for a field that steps don't have, and for a value that it can't read.
func (r *Record) set(name string, value []byte) bool {
	var err error
	switch name {
	case "time":
		err = r.Time.UnmarshalText(value)
	case "kind":
		r.Kind = string(value)
	case "generation":
		r.Generation, err = strconv.ParseUint(string(value), 10, 64)
	case "world":
		r.World, err = strconv.Atoi(string(value))
	case "transition":
		r.Transition, err = strconv.ParseUint(string(value), 10, 64)
	case "step":
		r.Step, err = strconv.ParseUint(string(value), 10, 64)
	case "lo":
		r.Lo, err = strconv.Atoi(string(value))
	case "hi":
		r.Hi, err = strconv.Atoi(string(value))
	case "units":
		err = json.Unmarshal(value, &r.Units)
	case "rank":
		rank, failed := strconv.Atoi(string(value))
		r.Rank, err = &rank, failed
	case "repeat":
		r.Repeat, err = strconv.Atoi(string(value))
	case "samples":
		r.Samples, err = strconv.ParseUint(string(value), 10, 64)
	case "ms":
		r.Millis, err = strconv.ParseFloat(string(value), 64)
	case "data_ms":
		r.Waited, err = strconv.ParseFloat(string(value), 64)
	case "read_ms":
		r.Read, err = strconv.ParseFloat(string(value), 64)
	case "loss":
		loss, failed := strconv.ParseFloat(string(value), 64)
		r.Loss, err = (*report.Number)(&loss), failed
	case "watch":
		r.Watch = string(value)
	case "gradient":
		r.Gradient = string(value)
	case "own":
		r.Own = string(value)
	case "n":
		r.Number, err = strconv.ParseUint(string(value), 10, 64)
	case "sum":
		r.Sum = string(value)
	default:
		return false
	}
	return err == nil
}
