package tokenizer

import (
	"encoding/json"
	"fmt"
	"slices"
)

// A postProcessor adds special tokens to the ids of a text.
type postProcessor interface {
	// around returns the ids before and after those of the text.
	around() (before, after []int32)
}

var postProcessors kinds[postProcessor]

func init() { // a sequence refers to the table
	postProcessors = kinds[postProcessor]{
		"BertProcessing":     func() postProcessor { return &bertProcessing{} },
		"ByteLevel":          func() postProcessor { return &byteLevel{Regex: true} },
		"RobertaProcessing":  func() postProcessor { return &robertaProcessing{} },
		"Sequence":           func() postProcessor { return &processorSequence{} },
		"TemplateProcessing": func() postProcessor { return &templateProcessing{} },
	}
}

type processorSequence struct {
	kind
	Processors []json.RawMessage `json:"processors"`
	parts      []postProcessor
}

func (s *processorSequence) check() (err error) {
	s.parts, err = postProcessors.list("processors", &s.Processors)
	return err
}

func (s *processorSequence) around() (before, after []int32) {
	for _, p := range s.parts {
		b, a := p.around()
		before, after = slices.Concat(b, before), append(after, a...)
	}
	return before, after
}

type bertProcessing struct {
	kind
	Separator tokenWith[int32] `json:"sep"`
	Class     tokenWith[int32] `json:"cls"`
}

func (p *bertProcessing) around() (before, after []int32) {
	return []int32{p.Class.value}, []int32{p.Separator.value}
}

type robertaProcessing struct {
	bertProcessing
	TrimOffsets    bool `json:"trim_offsets"`     // no id depends on it
	AddPrefixSpace bool `json:"add_prefix_space"` // no id depends on it
}

// templateProcessing holds templates of special tokens and sequences, for single texts and for pairs.
type templateProcessing struct {
	kind
	Single        []templatePiece           `json:"single"`
	Pair          []templatePiece           `json:"pair"`
	SpecialTokens map[string]templateTokens `json:"special_tokens"`

	before, after []int32
}

// templatePiece is either a special token or a sequence.
type templatePiece struct {
	SpecialToken *templateID `json:"SpecialToken,omitempty"`
	Sequence     *templateID `json:"Sequence,omitempty"`
}

type templateID struct {
	ID     string `json:"id"`
	TypeID int    `json:"type_id"`
}

type templateTokens struct {
	ID     string   `json:"id"`
	IDs    []int32  `json:"ids"`
	Tokens []string `json:"tokens"`
}

func (p *templateProcessing) check() error {
	texts := 0
	for i, piece := range p.Single {
		switch {
		case (piece.SpecialToken == nil) == (piece.Sequence == nil):
			return fmt.Errorf("single[%d]: expected either SpecialToken or Sequence", i)
		case piece.Sequence != nil:
			texts++
		default:
			t, there := p.SpecialTokens[piece.SpecialToken.ID]
			if !there {
				return fmt.Errorf("single[%d]: %q is not in special_tokens", i, piece.SpecialToken.ID)
			}
			if len(p.before)+len(p.after)+len(t.IDs) > maxAffixes {
				return errAffixes
			}
			if texts == 0 {
				p.before = append(p.before, t.IDs...)
			} else {
				p.after = append(p.after, t.IDs...)
			}
		}
	}
	if texts != 1 {
		return fmt.Errorf("single: the template has %d sequences (want 1)", texts)
	}
	return nil
}

func (p *templateProcessing) around() (before, after []int32) { return p.before, p.after }
