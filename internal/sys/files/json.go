package files

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
)

// WriteJSON replaces a file atomically by one line of JSON.
func WriteJSON(path string, v any) error { return WriteIndentedJSON(path, v, "") }

// WritePrivateJSON is like WriteJSON for a file that only this user can read.
func WritePrivateJSON(path string, v any) error { return WriteJSONAs(path, v, "", Private) }

// WriteIndentedJSON is like WriteJSON with a line for each field.
func WriteIndentedJSON(path string, v any, indent string) error {
	return WriteJSONAs(path, v, indent, Shared)
}

// WriteJSONAs is like WriteIndentedJSON, with the permissions [Private] or [Shared].
func WriteJSONAs(path string, v any, indent string, perm fs.FileMode) error {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetIndent("", indent)
	if err := e.Encode(v); err != nil {
		return err
	}
	return replace(path, perm&0o666, writing(&text))
}

// ReadJSON returns the value in a file, or the zero value and an error that names the file. It opens the file
// as [OpenStored] does.
func ReadJSON[T any](path string) (v T, err error) {
	text, err := ReadStored(path, MaxJSON)
	if err != nil {
		return v, err
	}
	if err := DecodeJSON(text, &v, TypedValue); err != nil {
		return *new(T), fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

// ReadOptionalJSON is like ReadJSON, but a missing file is no error.
func ReadOptionalJSON[T any](path string) (T, error) {
	v, err := ReadJSON[T](path)
	if errors.Is(err, fs.ErrNotExist) {
		return v, nil
	}
	return v, err
}

// DecodeJSON is [json.Unmarshal] after [CheckValues].
func DecodeJSON(text []byte, v any, bytesPerValue int64) error {
	if err := CheckValues(text, bytesPerValue); err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}
