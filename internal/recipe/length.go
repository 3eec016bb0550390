package recipe

import (
	"cmp"
	"fmt"
	"slices"
)

// The length of chats in a first job. Padding takes no time, but memory is planned for the longest chat, so outliers are truncated.
const (
	lengthStep    = 256  // tokens; the length is a multiple of it
	cheapLength   = 1024 // tokens; a chat of this length is never an outlier
	outlierFactor = 3    // an outlier is this many times as long as the 95th percentile
)

// chatLength returns a length that fits the chats other than outliers, with a quarter to spare for those that were not measured.
func (b *Base) chatLength() int {
	longest := 1
	if n := len(b.ChatLengths); n > 0 {
		usual := b.ChatLengths[(n-1)*95/100]
		within, _ := slices.BinarySearch(b.ChatLengths, max(cheapLength, outlierFactor*usual)+1)
		longest = b.ChatLengths[within-1]
	}
	return b.roundedLength(longest + longest/4)
}

// roundedLength rounds a number of tokens up, as far as the model allows.
func (b *Base) roundedLength(tokens int) int {
	return min(b.Length, (tokens+lengthStep-1)/lengthStep*lengthStep)
}

// LengthAdvice says how to keep the chats that exceed the length of a first job. It returns "" if none of the measured ones does.
func (b *Base) LengthAdvice() string {
	if len(b.ChatLengths) == 0 {
		return ""
	}
	switch longest, length := slices.Max(b.ChatLengths), cmp.Or(b.MaxLength, b.chatLength()); {
	case longest <= length:
		return ""
	case length < b.Length:
		return fmt.Sprintf("To keep chats of more than %d tokens, use: --max-length %d", length, b.roundedLength(longest))
	default:
		return fmt.Sprintf("Some chats have %d tokens, but this model limits --max-length to %d: shorten them, or choose another model with --from", longest, b.Length)
	}
}
