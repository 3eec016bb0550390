package chat

import (
	"strings"
	"testing"
)

// The time for each of these was quadratic.
func TestTemplatesThatAreSlowToCompileAreRejected(t *testing.T) {
	t.Parallel()
	const long = "a tag has more than the limit of 2000 tokens"
	for _, c := range []struct{ start, repeated, want string }{
		{"\n", "{% raw %}", `line 2: "{% raw %}" is never closed`},
		{"", "{# ", `line 1: "{#" is never closed`},
		{"{{ ", "(", long},
		{"{{ a", "+a", long},
		{"{{ a", ".b", long},
		{"{{ {", "a:", long},
	} {
		_, err := Compile(c.start+strings.Repeat(c.repeated, maxSource/len(c.repeated)-4), nil)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.repeated, err, c.want)
		}
	}
}
