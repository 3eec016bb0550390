// Package tagged handles texts with named entities. It reads their file formats into one form, and translates between the entities of a
// text and the tags of a model's tokens:
//
//	CoNLL, tables, spans ─ Convert ─► Text ─ Tokenize ─► Tokens ─ Windows ─► samples
//	                                   │                   │
//	                            spans of bytes ─ Align ─► spans of words ◄─ Decode, Encode ─► a tag for each word
//
// A word has its tag on its first token.
package tagged

import (
	"slices"
	"strings"
)

// A Span is an entity: the bytes or the words from Start to before End.
type Span struct {
	Start, End int
	Type       string
}

// Outside is the tag of a word that is in no entity.
const Outside = "O"

// parseTag returns the position of a word in its entity, which is one of B, I, E, S and O, and the entity's type. A tag without a prefix
// is inside.
func parseTag(tag string) (position byte, kind string) {
	const prefixes, positions = "BIESMLU", "BIESIES"
	if tag == Outside {
		return 'O', ""
	}
	if len(tag) == 1 || len(tag) > 2 && (tag[1] == '-' || tag[1] == '_') {
		if i := strings.IndexByte(prefixes, tag[0]); i >= 0 && len(tag) == 1 {
			return positions[i], "entity"
		} else if i >= 0 {
			return positions[i], tag[2:]
		}
	}
	return 'I', tag
}

// hasPrefix reports whether a tag says where its word is in an entity, as B-PER does.
func hasPrefix(tag string) bool {
	_, kind := parseTag(tag)
	return kind != "" && kind != tag
}

// respell returns a tag such as b-PER, B:PER or PER-B as B-PER, and any other tag unchanged.
func respell(tag string) string {
	const separators = "-_:"
	switch n := len(tag); {
	case n < 3 || hasPrefix(tag):
	case strings.IndexByte(separators, tag[1]) >= 0 && strings.IndexByte("BIESLUbieslu", tag[0]) >= 0:
		return strings.ToUpper(tag[:1]) + "-" + tag[2:]
	case strings.IndexByte(separators, tag[n-2]) >= 0 && strings.IndexByte("BIESbi", tag[n-1]) >= 0:
		return strings.ToUpper(tag[n-1:]) + "-" + tag[:n-2]
	}
	return tag
}

// TypeOf returns the entity type of a model's tag, or "" for Outside.
func TypeOf(tag string) string {
	_, kind := parseTag(respell(tag))
	return kind
}

// Decode returns the entities that the tags of some words mark, in IO, IOB1, IOB2, BIOES or BILOU. As in conlleval and seqeval, a tag that
// can't continue an entity begins one.
func Decode(tags []string) []Span {
	usual := make([]string, len(tags))
	for i, tag := range tags {
		usual[i] = respell(tag)
	}
	return decodeAsSpelled(usual)
}

func decodeAsSpelled(tags []string) (all []Span) {
	open := false
	for i, tag := range tags {
		position, kind := parseTag(tag)
		switch {
		case position == 'O':
		case open && (position == 'I' || position == 'E') && all[len(all)-1].Type == kind:
			all[len(all)-1].End++
		default:
			all = append(all, Span{i, i + 1, kind})
		}
		open = position == 'B' || position == 'I'
	}
	return all
}

// Names returns the IOB2 tags for some types of entities.
func Names(types []string) []string {
	names := []string{Outside}
	for _, kind := range types {
		names = append(names, "B-"+kind, "I-"+kind)
	}
	return names
}

// Encode returns the class of each of n words among a model's tags, whatever their scheme is. The entities for which the model has no
// tags are outside, and their types are returned. The class of Outside is -1 if the model lacks it.
func Encode(entities []Span, n int, tags []string) (classes []int, unknown []string) {
	classes = slices.Repeat([]int{slices.Index(tags, Outside)}, n)
	for _, e := range entities {
		for i := e.Start; i < e.End; i++ {
			positions := "IB" // in the order of preference
			switch {
			case e.End-e.Start == 1:
				positions = "SBI"
			case i == e.Start:
				positions = "BI"
			case i == e.End-1:
				positions = "EIB"
			}
			class := findTag(tags, positions, e.Type)
			if class < 0 {
				unknown = append(unknown, e.Type)
				break
			}
			classes[i] = class
		}
	}
	return classes, unknown
}

// findTag returns the index of the tag of a type with the first of some positions that has one, or -1. A type in another case is the last
// resort.
func findTag(tags []string, positions, kind string) int {
	for _, anyCase := range []bool{false, true} {
		for _, position := range []byte(positions) {
			for i, tag := range tags {
				if p, k := parseTag(respell(tag)); p == position && (k == kind || anyCase && strings.EqualFold(k, kind)) {
					return i
				}
			}
		}
	}
	return -1
}
