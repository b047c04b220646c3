// The model that models.rs describes, in Go, with the states that states.rs tries.
package main

import (
	"container/list"
	"fmt"
	"math"
	"math/big"
	"time"

	"tribunaltest/tribunal"
)

type model struct {
	queue list.List
	total big.Int
	a, b  *[]any
	best  *float64
	jobs  map[int]string
	parts parts
}

type link struct{ next *link }

type cents int

type unlisted struct{}

type parts struct {
	link         *link
	byLink       map[*link]cents
	first, again []int
	table, alias map[string]float64
	boxed        any
	moment       time.Time
	raw          string
	function     func()
}

var global = &link{}

// Each is made in a step of its own, so a change that is not captured is lost.
var changes = []func(*parts){
	func(p *parts) { p.link, p.first, p.table = &link{}, []int{0}, map[string]float64{} },
	func(p *parts) { p.link.next, p.again, p.alias = p.link, p.first, p.table },
	func(p *parts) { p.byLink, p.boxed = map[*link]cents{p.link: 1}, 5 },
	func(p *parts) { p.boxed, p.moment, p.raw = cents(5), time.Unix(6, 7), "\xff" },
	func(p *parts) { p.first[0] = 1 },
	func(p *parts) { p.table["odd"] = math.NaN() },
}

var mistakes = map[string]func(*parts){
	"function": func(p *parts) { p.function = func() {} },
	"class":    func(p *parts) { p.boxed = unlisted{} },
	"global":   func(p *parts) { p.link = global },
	"overlap":  func(p *parts) { p.first = []int{1, 2}; p.again = p.first[1:] },
}

func newModel() *model {
	return &model{a: new([]any), b: new([]any), jobs: map[int]string{}}
}

func (m *model) put(job any) bool {
	m.queue.PushBack(job)
	return true
}

func (m *model) take() any {
	if m.queue.Len() == 0 {
		return nil
	}
	return m.queue.Remove(m.queue.Front())
}

func (m *model) deposit(amount *big.Int) *big.Int {
	return m.total.Add(&m.total, amount)
}

func (m *model) link() bool {
	m.b = m.a
	return true
}

func (m *model) add(item any) bool {
	*m.a = append(*m.a, item)
	return true
}

func (m *model) bid(amount float64) bool {
	if m.best != nil && amount <= *m.best {
		return false
	}
	m.best = &amount
	return true
}

type Origin struct {
	Owner string `json:"owner"`
}

type submission struct {
	*Origin
	Job string `json:"job"`
}

type receipt struct {
	ID int `json:"id"`
}

func (m *model) submit(s submission) receipt {
	id := tribunal.Answered[int]("id")
	tribunal.Require(m.jobs[id] == "")
	m.jobs[id] = s.Job + " of " + s.Owner
	return receipt{id}
}

func (m *model) claim() string {
	id := tribunal.Choose(m.ids()...)
	defer delete(m.jobs, id)
	return m.jobs[id]
}

func (m *model) ids() (ids tribunal.Unordered[int]) {
	for id := range m.jobs {
		ids = append(ids, id)
	}
	return ids
}

func (m *model) lost() (names []string) {
	p := m.parts
	isKept := map[string]bool{
		"link":   p.link.next == p.link,
		"byLink": p.byLink[p.link] == 1,
		"again":  p.again[0] == 1,
		"alias":  math.IsNaN(p.alias["odd"]),
		"boxed":  p.boxed == cents(5),
		"moment": p.moment.Equal(time.Unix(6, 7)),
		"raw":    p.raw == "\xff",
	}
	for name := range isKept {
		if !isKept[name] {
			names = append(names, name)
		}
	}
	return names
}

func client(visit *tribunal.Visit) {
	answer := visit.Ask("put", []any{visit.Name, visit.Rand.Intn(1_000_000)})
	visit.Ask("put", answer)
}

func main() {
	tribunal.ServeModel(newModel, client,
		tribunal.Change("put", (*model).put),
		tribunal.Change("take", (*model).take),
		tribunal.Change("deposit", (*model).deposit),
		tribunal.Change("link", (*model).link),
		tribunal.Change("add", (*model).add),
		tribunal.Change("bid", (*model).bid),
		tribunal.Change("submit", (*model).submit),
		tribunal.Change("claim", (*model).claim),
		tribunal.Change("shout", func(*model) { fmt.Println("{}") }),
		tribunal.Change("crash", func(*model) { panic("on purpose") }),
		tribunal.Read("other", func(m *model) []any { return *m.b }),
		tribunal.Read("ids", (*model).ids),
		tribunal.StaleRead("balance", func(m *model) big.Int { return m.total }),
		tribunal.Eventually("backlog", func(*model) int { return 0 }),

		tribunal.Change("change", func(m *model, number int) { changes[number](&m.parts) }),
		tribunal.Read("lost", (*model).lost),
		tribunal.Change("keep", func(m *model, mistake string) { mistakes[mistake](&m.parts) }),
		tribunal.Read("rounded", func(*model) float64 { return 1<<53 + 1 }),
	)
}
