package zone

import (
	"encoding/base64"
	"errors"
	"fmt"
	"time"
)

// Rules holds the transitions of a named zone, and its rule for all later times. Its text form is a TZif file
// (RFC 8536) in Base64.
type Rules struct {
	file     []byte
	location *time.Location
}

// maxTextBytes bounds the text form. The largest zone needs 4 KiB.
const maxTextBytes = 16 << 10

// Location returns the zone that follows the rules.
func (r *Rules) Location() *time.Location { return r.location }

// MarshalText implements [encoding.TextMarshaler].
func (r *Rules) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, r.file), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler]. The text may come from someone else's model.
func (r *Rules) UnmarshalText(text []byte) (err error) {
	if len(text) > maxTextBytes {
		return fmt.Errorf("the rules of a time zone have %d bytes, but the limit is %d", len(text), maxTextBytes)
	}
	if r.file, err = base64.StdEncoding.AppendDecode(nil, text); err == nil {
		err = r.parse()
	}
	if err != nil {
		return fmt.Errorf("the rules of a time zone are invalid: %w", err)
	}
	return nil
}

// parse sets the location from the file.
func (r *Rules) parse() (err error) {
	if r.location, err = time.LoadLocationFromTZData("", r.file); err != nil {
		return err
	}
	return checkOffsets(r.location)
}

// checkOffsets returns an error if a zone has an impossible offset in the centuries around the present. It visits at
// most one transition a day.
func checkOffsets(location *time.Location) error {
	const day = 24 * time.Hour
	for t := time.Date(1800, 1, 1, 0, 0, 0, 0, time.UTC).In(location); t.UTC().Year() < 2200; {
		if _, seconds := t.Zone(); (time.Duration(seconds) * time.Second).Abs() >= day {
			return errors.New("an offset from UTC is a day or more")
		}
		_, end := t.ZoneBounds()
		if end.IsZero() {
			break
		}
		t = t.Add(max(day, end.Sub(t)))
	}
	return nil
}
