package browser

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// Each view fits on a desktop screen and on a phone, draws something, and has no complaints.
func TestEachViewFitsAndDraws(t *testing.T) {
	samples := address(t, program(t, "serve"))
	p := open(t, samples+"/empty/")
	for _, view := range []string{"run", "early", "several", "search", "homes", "reviews"} {
		p.do(Screen(1440, false), chromedp.Navigate(samples+"/"+view+"/"))
		await[bool](p, `[...document.querySelectorAll('.panel canvas')].some((c) => c.width && c.toDataURL().length > 5000)`) // an empty one is shorter
		for _, width := range []int{1440, 390} {
			p.do(Screen(int64(width), width == 390))
			if wide := p.afterFrame(`String(document.documentElement.scrollWidth)`); wide != strconv.Itoa(width) {
				t.Errorf("%s is %s pixels wide on a screen with %d", view, wide, width)
			}
		}
	}
	p.complaints()
}

func TestAChatModelLeadsWithItsScores(t *testing.T) {
	p := open(t, address(t, program(t, "serve"))+"/chats/")
	figures := await[string](p, `[...document.querySelectorAll('#overview .figures > div > *')].map((e) => e.textContent).join('|')`)
	if !strings.HasPrefix(figures, "exact match|0.9000|base: 0.0000|ROUGE-L|") || strings.Contains(figures, "end token") {
		t.Errorf("the header has %s", figures)
	}
	if first := await[string](p, `document.querySelector('#effect tbody th').textContent`); first != "exact match" {
		t.Errorf("the tables begin with %s", first)
	}
	p.complaints()
}

func TestTheNumbersOfAColumnHaveTheSameDigits(t *testing.T) {
	const unevenColumns = `JSON.stringify([...document.querySelectorAll(%q)].flatMap((table) => {
		const rows = [...table.tBodies[0].rows];
		const columns = [...rows[0].cells].map((_, i) => rows.map((r) => r.cells[i].innerText).join(' '));
		return columns.filter((c) => new Set(c.match(/\.\d+/g)?.map((digits) => digits.length)).size > 1);
	}))`
	p := open(t, address(t, program(t, "serve"))+"/chats/")
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")), chromedp.WaitVisible(chromedp.CSS(".epochs tbody tr")))
	if got := p.afterFrame(fmt.Sprintf(unevenColumns, "#effect table, .epochs table")); got != "[]" {
		t.Errorf("uneven columns: %s", got)
	}
	p.complaints()
}

// Names that users gave can't become part of the page.
func TestTextsStayTexts(t *testing.T) {
	p := open(t, address(t, program(t, "serve"))+"/markup/")
	const name = `<img src=x onerror=alert(1)>`
	await[bool](p, fmt.Sprintf(`document.querySelector('#overview h1')?.textContent === %q`, name))
	for _, place := range []string{".nodes", ".events", ".matrix", ".samples", ".layers", ".settings"} {
		await[bool](p, fmt.Sprintf(`document.querySelector(%q).textContent.includes(%q)`, place, name))
	}
	if n := await[int](p, `1 + document.querySelectorAll('[onerror], [src=x]').length`); n != 1 {
		t.Errorf("%d elements were made of texts", n-1)
	}
	p.complaints()
}

// The switch of the colours holds for the next visit, and a second click follows the system again.
func TestTheColoursAreRemembered(t *testing.T) {
	p := open(t, address(t, program(t, "serve"))+"/run/")
	scheme := func(want string) {
		t.Helper()
		await[bool](p, fmt.Sprintf(`document.documentElement.style.colorScheme === %q`, want))
	}
	scheme("light")
	p.do(chromedp.Click(chromedp.CSS("#theme")))
	scheme("dark")
	p.do(chromedp.Reload())
	scheme("dark")
	p.do(chromedp.Click(chromedp.CSS("#theme")), Screen(1440, true))
	scheme("dark")
	p.do(Screen(1440, false))
	scheme("light")
	p.complaints()
}

// Dragging the mouse over the curves shows a part of them, and a button all again.
func TestAPartOfTheCurvesCanBeShown(t *testing.T) {
	p := open(t, address(t, program(t, "serve"))+"/run/")
	await[bool](p, `!!document.querySelector('#figure canvas').width`)
	// A drag has no effect until the curves have arrived and are laid out, so it is repeated until the button appears.
	for p.afterFrame(`String(!!document.querySelector('#figure .all')?.checkVisibility({ visibilityProperty: true }))`) != "true" {
		box := await[struct{ X, Y, Width float64 }](p, `document.querySelector('#figure .figure').getBoundingClientRect().toJSON()`)
		x := func(part float64) float64 { return box.X + part*box.Width }
		p.do(
			chromedp.MouseEvent(chromedp.MousePressed, x(0.5), box.Y+100, chromedp.ButtonLeft),
			chromedp.MouseEvent(chromedp.MouseMoved, x(0.7), box.Y+100, chromedp.ButtonLeft),
			chromedp.MouseEvent(chromedp.MouseReleased, x(0.7), box.Y+100, chromedp.ButtonLeft),
		)
	}
	p.findOnAxis("epoch 7.0")
	first := p.afterFrame(`(document.activeElement.dispatchEvent(new KeyboardEvent('keydown', { key: 'Home' })), '')`) +
		p.afterFrame(`document.activeElement.getAttribute('aria-valuetext')`)
	if !strings.HasPrefix(first, "epoch 6.2") { // where a node was lost
		t.Errorf("the part begins with %s", first)
	}
	p.do(chromedp.Click(chromedp.CSS("#figure .all")), chromedp.WaitNotVisible(chromedp.CSS("#figure .all")))
	p.findOnAxis("epoch 1.0")
	p.complaints()
}
