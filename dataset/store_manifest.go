package dataset

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/split"
)

// manifestName is the manifest of a packed dataset:
//
//	DIR/dataset.json   kind, fields, and digests of the packs
//	DIR/records.bin    the keys of the records, if the data has any
//	DIR/train/         a pack
//	DIR/test/          a pack, if there is a test set
const manifestName = "dataset.json"

const (
	manifestVersion  = 1
	maxManifestBytes = 64 << 20
)

// manifest is the content of the manifest.
type manifest struct {
	Version      int             `json:"version"`
	Kind         string          `json:"kind"`                    // of the spec
	Spec         json.RawMessage `json:"spec"`                    // its fields, without paths
	Skipped      []string        `json:"skipped,omitempty"`       // skipped files and rows, and why
	SkippedCount int             `json:"skipped_count,omitempty"` // total; Skipped may be truncated
	Unused       []diag.Unused   `json:"unused,omitempty"`        // other files that were not used
	Notes        diag.Log        `json:"notes,omitempty"`
	Fields       []schema.Field  `json:"fields,omitempty"`
	Validation   int             `json:"validation,omitempty"` // number of samples at the end of Train that are the validation set
	Groups       split.Groups    `json:"groups,omitempty"`     // of the samples of Train
	Train        manifestPart    `json:"train"`
	Test         *manifestPart   `json:"test,omitempty"`
	Keys         *manifestKeys   `json:"records,omitempty"`
	Table        *manifestTable  `json:"table,omitempty"` // replaces Train, Test and Keys if a table is read in place

	dir    string // has the file of Keys, or a copy of it
	remote Source // has the files; nil if they are local
}

// manifestPart identifies a pack.
type manifestPart struct {
	Index       pack.Sum `json:"index"`             // SHA-256 of the pack's index
	Fingerprint pack.Sum `json:"fingerprint"`       // of the dataset
	Classes     []int    `json:"classes,omitempty"` // samples per class; empty if unknown
}

// partNames are the directories of the training set and the test set.
var partNames = [...]string{"train", "test"}

func newManifest(spec Spec) (*manifest, error) {
	fields, err := json.Marshal(spec)
	return &manifest{Version: manifestVersion, Kind: spec.Kind(), Spec: fields}, err
}

// add records the pack of the training set if i is 0, and otherwise that of the test set.
func (s *manifest) add(i int, p manifestPart) {
	if i == 0 {
		s.Train = p
	} else {
		s.Test = &p
	}
}

func decodeManifest(text []byte) (*manifest, error) {
	s := &manifest{}
	if err := json.Unmarshal(text, s); err != nil {
		if at, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("offset %d: %w", at.Offset, err)
		}
		return nil, err
	}
	if s.Version != manifestVersion {
		return nil, fmt.Errorf("version is %d, want %d", s.Version, manifestVersion)
	}
	return s, nil
}

// checkManifest checks that a manifest can be decoded.
func checkManifest(text []byte) error {
	_, err := decodeManifest(text)
	return err
}

// describe copies the notes, skipped files, groups and validation size of a training set into s.
func (s *manifest) describe(train Dataset) {
	from := manifestOf(train)
	s.Skipped = from.Skipped
	s.Notes = from.Notes
	s.Unused = from.Unused
	s.Fields = from.Fields
	s.Validation = HeldOut(train)
	s.Groups = from.Groups
	s.Keys = from.Keys
}

// sameAs returns an error if the dataset was packed from a different spec. Fields that are newer than the manifest count with their
// defaults.
func (s *manifest) sameAs(spec Spec) error {
	if s.Kind != spec.Kind() {
		return fmt.Errorf("it contains %s data, expected %s", diag.DataName(s.Kind), diag.DataName(spec.Kind()))
	}
	made, ok := NewSpec(s.Kind)
	if !ok {
		return fmt.Errorf("it contains data of the unknown kind %s", s.Kind)
	}
	if err := json.Unmarshal(s.Spec, made); err != nil {
		return fmt.Errorf("its spec: %w", err)
	}
	a, err := json.Marshal(made)
	if err != nil {
		return err
	}
	b, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	if !bytes.Equal(a, b) {
		return fmt.Errorf("it was packed from %s, expected %s", a, b)
	}
	return nil
}

// manifestOf returns the manifest of a packed training set, and an empty manifest for any other dataset.
func manifestOf(train Dataset) *manifest {
	if d := packedBelow(train); d != nil && d.manifest != nil {
		return d.manifest
	}
	if d := inPlaceBelow(train); d != nil {
		return d.manifest
	}
	return &manifest{}
}
