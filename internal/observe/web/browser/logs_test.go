package browser

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/chromedp/chromedp"
)

type object = map[string]any

// openUpdate opens the page with a stream that has one line.
func openUpdate(t *testing.T, update object) page {
	t.Helper()
	samples, err := url.Parse(address(t, program(t, "serve")))
	if err != nil {
		t.Fatal(err)
	}
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(samples))
	routes.HandleFunc("/own/api/stream", func(w http.ResponseWriter, r *http.Request) {
		// The page asks again after each line, so the browser may end during an answer.
		if err := json.NewEncoder(w).Encode(update); err != nil && r.Context().Err() == nil {
			t.Error(err)
		}
	})
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	return open(t, server.URL+"/own/")
}

func TestALogOfAThousandValuesGetsFewPanelsAndColumns(t *testing.T) {
	scalars, values := []string{"loss"}, object{"loss": 1, "mae": 2, "unreported": "NaN"}
	for i := range 1000 {
		name := fmt.Sprintf("histogram[%d]", i)
		scalars, values[name] = append(scalars, name), i
	}
	var epochs []object
	for epoch := 1; epoch <= 20; epoch++ {
		epochs = append(epochs, object{"epoch": epoch, "step": epoch, "at": epoch, "values": values})
	}
	scalars = append(scalars, "mae", "unreported")
	p := openUpdate(t, object{"runs": []object{{"id": "a", "state": "finished", "scalars": scalars, "epochs": epochs}}})
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")), chromedp.WaitVisible(chromedp.CSS(".epochs tbody tr")))
	if n := await[int](p, `document.querySelectorAll('#figure .panel').length`); n != 21 {
		t.Errorf("%d panels, want 21", n)
	}
	p.wantTexts("#figure .panel:nth-child(-n + 4) h3", "loss|mae|unreported|histogram[0]")
	p.wantTexts("#omitted:not([hidden]) span", "982")
	p.wantTexts(".epochs thead th:nth-child(n + 4):nth-child(-n + 6)",
		"training loss|training mae|training histogram[0]")
	p.wantTexts(".epochs thead th:nth-child(n + 23)", "training histogram[17]")
	p.complaints()
}

func TestATieHasNoBestTrial(t *testing.T) {
	trial := func(number int, state string, score float64) object {
		return object{"trial": number, "state": state, "score": score, "values": object{"rate": 0.000125}}
	}
	p := openUpdate(t, object{"search": object{
		"objective": "val_loss", "parameters": []string{"rate", "unused"}, "planned": 3,
		"trials": []object{trial(1, "stopped", 0.25), trial(2, "complete", 0.5), trial(3, "complete", 0.5)},
	}})
	p.wantTexts("#search .figures div:nth-child(-n + 2) > *",
		"validation loss|0.5000|tie of 2 trials|rate|0.000125|trial 2")
	p.wantTexts("#search thead th", "trial|state|validation loss|epochs|rate")
	p.complaints()
}
