// Package record identifies the records of a dataset by their content. A record is its inputs, without the label, and its number among
// records with equal inputs. Its [Key] decides on which side of a split it falls, and tells later whether a run was trained on it.
//
// Keys are stored and determine results, so how they are computed is part of the numerics.
package record

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// A Key is a 64-bit digest of a record, or of its inputs.
type Key uint64

// A Scheme says what was hashed, as a kind of data and, after a colon, any details: "chat", or "table: age, town". Keys can be compared
// only within one scheme.
type Scheme string

// The schemes other than those of tables.
const (
	Text  Scheme = "text"
	Image Scheme = "image"
	Chat  Scheme = "chat"
	Array Scheme = "array"
	Pair  Scheme = "pair"

	ChatWithSystem Scheme = "chat: with system prompts"
)

// Kind returns the kind of data that a scheme is for. Schemes of one kind may describe the same records.
func (s Scheme) Kind() string {
	name, _, _ := strings.Cut(string(s), ":")
	return cmp.Or(kinds[name], name)
}

// kinds includes the datasets that earlier releases have packed without keys.
var kinds = map[string]string{
	"text": "table", "pair": "table", "csv": "table", "text_csv": "table", "text_folder": "table", "image_folder": "image", "chats": "chat", "npz": "array",
}

// partShift is the first bit of a sample ID that numbers the samples of one record, such as the windows of a long text.
const partShift = 40

// PartID returns the ID of one of the samples of a record. That of the first is the record's.
func PartID(id uint64, part int) uint64 { return id | uint64(part)<<partShift }

// IDOf returns the ID of the record that a sample was read from.
func IDOf(sample uint64) uint64 { return sample % (1 << partShift) }

// OfBytes returns the digest of binary content.
func OfBytes(b []byte) Key { return Key(xxhash.Sum64(b)) }

// With returns the digest of k followed by another value.
func (k Key) With(next Key) Key {
	var b [16]byte
	binary.LittleEndian.PutUint64(b[:], uint64(k))
	binary.LittleEndian.PutUint64(b[8:], uint64(next))
	return OfBytes(b[:])
}

// AppendText appends a text in a form that an editor doesn't change: in NFC, without ASCII whitespace, and with ASCII letters in lower
// case.
func AppendText(dst, text []byte) []byte {
	if slices.ContainsFunc(text, func(c byte) bool { return c >= utf8.RuneSelf }) {
		text = []byte(unicode15.NFC(string(text)))
	}
	for _, c := range text {
		switch {
		case 'A' <= c && c <= 'Z':
			dst = append(dst, c+'a'-'A')
		case c > ' ':
			dst = append(dst, c)
		}
	}
	return append(dst, 0)
}

// AppendField is like AppendText for a field of a table. All spellings of a missing value are the same, and so are 1.5, 1.50 and 1,5,
// and 2024-03-04 and 3/4/2024.
func AppendField(dst, field []byte) []byte {
	field = column.Trim(field)
	if mayBeNumber(field) {
		if n, ok := column.Parse(field); ok {
			value := float32(n.Value(n.Mark == column.CommaOrGroup)) // the only separator counts as the decimal one
			return binary.LittleEndian.AppendUint32(append(dst, 1), math.Float32bits(value))
		}
	}
	if date, ok := parseDate(field); ok {
		return appendDate(dst, date)
	}
	if column.IsMissing(field) {
		field = nil
	}
	return AppendText(dst, field)
}

// AppendInstant is like AppendField, but an instant is the same in every time zone.
func AppendInstant(dst, field []byte) []byte {
	field = column.Trim(field)
	if bytes.IndexByte(field, ':') < 0 { // fast path
		return AppendField(dst, field)
	}
	offset, isInstant := column.Offset(field)
	if date, _, isDate := column.ParseDate(field, column.DayFirst); isInstant && isDate {
		return appendDate(dst, date.Add(-offset))
	}
	return AppendField(dst, field)
}

func appendDate(dst []byte, date time.Time) []byte {
	year, month, day := date.Date()
	hour, minute, second := date.Clock()
	low, high := min(int(month), day), max(int(month), day) // which of them comes first is not known here
	return append(dst, 2, byte(year>>8), byte(year), byte(low), byte(high), byte(hour), byte(minute), byte(second))
}

func parseDate(field []byte) (time.Time, bool) {
	if !mayBeNumber(field) {
		return time.Time{}, false
	}
	date, _, ok := column.ParseDate(field, column.DayFirst)
	return date, ok
}

// mayBeNumber reports whether a field begins with a digit, a sign or a separator, and ends with a digit.
func mayBeNumber(field []byte) bool {
	return len(field) > 0 && '+' <= field[0] && field[0] <= '9' && field[len(field)-1]-'0' <= 9
}

// Number converts the digests of inputs, in file order, to the keys of records. The first of equal inputs keeps its digest. It returns the
// number of the others. A digest of 0 stands for no record.
func Number(keys []Key) (repeats int) {
	mayRepeat, seen := repeatsIn(keys), map[Key]Key{}
	for i, k := range keys {
		if k == 0 || !mayRepeat(k) {
			continue
		}
		if before := seen[k]; before > 0 {
			keys[i] = k.With(before)
			repeats++
		}
		seen[k]++
	}
	return repeats
}

// repeatsIn returns a filter, like a Bloom filter, that accepts each key that occurs twice in the lists, and few other
// keys. A map of all keys would take longer than hashing them.
func repeatsIn(lists ...[]Key) func(Key) bool {
	words := Key(1)
	for _, keys := range lists {
		words += Key(len(keys) / 4)
	}
	once, twice := make([]uint64, words), make([]uint64, words)
	for _, keys := range lists {
		for _, k := range keys {
			word, bit := k/64%words, uint64(1)<<(k%64)
			twice[word] |= once[word] & bit
			once[word] |= bit
		}
	}
	return func(k Key) bool { return twice[k/64%words]>>(k%64)&1 == 1 }
}

// Among returns the set of those keys that are in any of the lists.
func Among(keys []Key, lists ...[]Key) map[Key]bool {
	var candidates []Key // few, unless the keys are in the lists
	wanted := newFilter(keys)
	for _, list := range lists {
		candidates = wanted.appendPassing(candidates, list)
	}
	found := map[Key]bool{}
	for _, k := range newFilter(candidates).appendPassing(nil, keys) {
		found[k] = false
	}
	for _, k := range candidates {
		if _, wanted := found[k]; wanted {
			found[k] = true
		}
	}
	maps.DeleteFunc(found, func(_ Key, is bool) bool { return !is })
	return found
}

// A filter is a Bloom filter with two bits for a key, in one word. Unlike a map, it stays in the processor's cache.
type filter []uint64

func newFilter(keys []Key) filter {
	f := make(filter, 1<<bits.Len(uint(len(keys)/8)))
	for _, k := range keys {
		word, mask := f.locate(k)
		*word |= mask
	}
	return f
}

func (f filter) locate(k Key) (word *uint64, mask uint64) {
	mixed := uint64(k) * 0x9e3779b97f4a7c15 // the keys of data without records are consecutive
	return &f[mixed>>12&uint64(len(f)-1)], 1<<(mixed>>58) | 1<<(mixed>>52&63)
}

// appendPassing appends those keys that may be in the filter.
func (f filter) appendPassing(dst, keys []Key) []Key {
	for _, k := range keys {
		if word, mask := f.locate(k); *word&mask == mask {
			dst = append(dst, k)
		}
	}
	return dst
}

// Shuffle sorts rows by a random function of their keys, so that no row changes the order of the others. Seed 0 keeps the order.
func Shuffle(seed uint64, rows []int, key func(row int) Key) {
	if seed == 0 || len(rows) == 0 {
		return
	}
	low := uint64(1)<<bits.Len(uint(slices.Max(rows))) - 1 // these bits hold the row, since integers sort fastest
	ranked := make([]uint64, len(rows))
	for i, row := range rows {
		ranked[i] = uint64(key(row).With(Key(seed)))&^low | uint64(row)
	}
	for i, rank := range sortRandom(ranked) {
		rows[i] = int(rank & low)
	}
}

// sortRandom returns numbers in ascending order. It is fast if their highest bits are random: these bits divide them
// into buckets, which are then sorted in the processor's cache.
func sortRandom(numbers []uint64) []uint64 {
	bucketBits := min(16, bits.Len(uint(len(numbers)/16)))
	shift, next := 64-bucketBits, make([]int, 1<<bucketBits+1)
	for _, n := range numbers {
		next[n>>shift+1]++
	}
	for b := 1; b < len(next); b++ {
		next[b] += next[b-1]
	}
	sorted := make([]uint64, len(numbers))
	for _, n := range numbers {
		sorted[next[n>>shift]] = n
		next[n>>shift]++
	}
	begin := 0
	for _, end := range next {
		slices.Sort(sorted[begin:end])
		begin = end
	}
	return sorted
}

// AppendKeys appends keys in little-endian byte order.
func AppendKeys(dst []byte, keys []Key) []byte {
	dst = slices.Grow(dst, 8*len(keys))
	for _, k := range keys {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(k))
	}
	return dst
}

// DecodeKeys is the inverse of AppendKeys.
func DecodeKeys(b []byte) []Key {
	keys := make([]Key, len(b)/8)
	for i := range keys {
		keys[i] = Key(binary.LittleEndian.Uint64(b[8*i:]))
	}
	return keys
}
