package text

import (
	"slices"
	"testing"

	"golang.org/x/text/unicode/norm"
)

// TestOneTextHasOneSpelling has a sentence as phones, word processors, PDF files and web pages write it.
func TestOneTextHasOneSpelling(t *testing.T) {
	const text = `It wasn't "café-style": a fine 2nd film... No.`
	same := map[string]string{
		"typographic quotes":     "It wasn’t “café-style”: a fine 2nd film... No.",
		"French quotes":          "It wasn't «café-style»: a fine 2nd film... No.",
		"an acute as apostrophe": `It wasn´t "café-style": a fine 2nd film... No.`,
		"a separate accent":      norm.NFD.String(text),
		"no-break spaces":        "It wasn't\u00a0\"café-style\":\u202fa fine\u20072nd film... No.",
		"ligatures":              `It wasn't "café-style": a ﬁne 2nd ﬁlm... No.`,
		"an ellipsis":            `It wasn't "café-style": a fine 2nd film… No.`,
		"a dash":                 `It wasn't "café–style": a fine 2nd film... No.`,
		"a no-break hyphen":      "It wasn't \"café\u2011style\": a fine 2nd film... No.",
		"soft hyphens":           "It was\u00adn't \"café-style\": a fine 2nd film... No.",
		"full-width letters":     `Ｉｔ wasn't "café-style": a fine 2nd film... No．`,
		"full-width dots":        `It wasn't "café-style": a fine 2nd film．．． No.`,
		"letters of mathematics": `It wasn't "café-style": a 𝐟𝐢𝐧𝐞 2nd 𝘧𝘪𝘭𝘮... No.`,
		"a mark inside":          "It wasn't \ufeff\"café-style\": a fine 2nd film... No.",
		"a form feed":            "It wasn't \"café-style\":\fa fine 2nd film... No.",
	}
	for what, s := range same {
		if got := normalizeForm(s); got != text {
			t.Errorf("%s: got %q, want %q", what, got, text)
		}
	}
	for _, different := range []string{"می\u200cخواهم", "👩\u200d🎨", "a\nb\tc", "resume", "résumé", "x²", "H₂O", "½ cup", "① 3ª №5", "Henry Ⅷ", "5 ㎏", "™"} {
		if got := normalizeForm(different); got != norm.NFC.String(different) {
			t.Errorf("%q became %q", different, got)
		}
	}
}

func TestFiltersNameWhatWasTyped(t *testing.T) {
	o := Default()
	o.Unicode, o.Filters = NFC, "™„“."
	var got []string
	o.words("„Kaﬀee™“ ist\u3000gut.", func(w string) { got = append(got, w) })
	if want := []string{"kaffee", "ist", "gut"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestUnsplitTextsAreNoticed has reviews as they are written, and with spaces between the words.
func TestUnsplitTextsAreNoticed(t *testing.T) {
	for _, c := range []struct {
		texts []string
		want  bool
	}{
		{[]string{"这部电影非常好看，我很喜欢", "这部电影太无聊了，我不喜欢", "这部电影非常好看，我很喜欢"}, true},
		{[]string{"这 部 电影 非常 好看 我 很 喜欢", "这 部 电影 太 无聊 了 我 不 喜欢"}, false},
		{[]string{"a good film, and a good cast", "a bad film, and a bad cast"}, false},
		{[]string{"every word here", "differs from others"}, true},
		{nil, false},
	} {
		counter := NewCounter(Default())
		for _, s := range c.texts {
			counter.Add(s)
		}
		if got := counter.Stats().Unsplit(); got != c.want {
			t.Errorf("%q: %v, want %v", c.texts, got, c.want)
		}
	}
}
