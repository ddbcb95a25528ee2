package lint

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/bulkhead-firewall/bulkhead/policy"
)

// maxWords limits the distinct words that are compared, which takes quadratic time. Policies with
// more words are usually generated.
const maxWords = 2000

// word is a label key or label value that occurs in a policy.
type word struct {
	scope string // "workloads" or "namespaces"
	key   string
	value string // if it is empty, the word is the key
}

func (w word) text() string {
	if w.value == "" {
		return w.key
	}
	return w.value
}

// group returns a map key shared by all words that w could be confused with.
func (w word) group() word {
	if w.value == "" {
		return word{scope: w.scope}
	}
	return word{scope: w.scope, key: w.key, value: "*"}
}

// labelTypos compares the labels of policies when there is no inventory. It notes a label that is used once and differs by
// one letter from a more frequent one.
func (l *linter) labelTypos() {
	if l.view != nil {
		return
	}
	count := map[word]int{}
	groups := map[word][]word{}
	learn := func(w word) {
		count[w]++
		if count[w] == 1 {
			groups[w.group()] = append(groups[w.group()], w)
		}
	}
	l.everySelector(func(_ *policy.Policy, scope string, u use) {
		learn(word{scope: scope, key: u.key})
		if u.value != "" {
			learn(word{scope, u.key, u.value})
		}
	})
	l.everySelector(func(p *policy.Policy, scope string, u use) {
		w := word{scope, u.key, u.value}
		path := u.path
		key := word{scope: scope, key: u.key}
		if count[key] == 1 { // if the key itself is used only once, look for a typo in the key instead of the value
			w = key
			path = u.keyPath
		}
		near, ok := typoOf(w, groups[w.group()], count)
		if count[w] != 1 || !ok {
			return
		}
		l.add(p, path, checkTypo, "label %s of %s is used here only; %s is used %d times", w.name(), scope, near.name(), count[near]).
			fix("write %s if it is meant", near.text()).replace(w.text(), near.text()).as(Note)
	})
}

func (w word) name() string {
	if w.value == "" {
		return w.key
	}
	return w.key + "=" + w.value
}

// typoOf returns a word that is used more than once and differs from w by one letter.
func typoOf(w word, among []word, count map[word]int) (word, bool) {
	if len(among) > maxWords {
		return word{}, false
	}
	i := slices.IndexFunc(among, func(x word) bool { return count[x] > 1 && oneLetter(w.text(), x.text()) })
	if i < 0 {
		return word{}, false
	}
	return among[i], true
}

// everySelector calls visit for every key and value of every selector.
func (l *linter) everySelector(visit func(p *policy.Policy, scope string, u use)) {
	each := func(p *policy.Policy, scope, path string, s *metav1.LabelSelector) {
		for _, u := range uses(path, s) {
			visit(p, scope, u)
		}
	}
	for _, p := range l.policies {
		each(p, "workloads", "spec.podSelector", &p.Spec.PodSelector)
		each(p, "namespaces", "spec.namespaceSelector", p.Spec.NamespaceSelector)
	}
	for _, r := range l.rules {
		for i, x := range r.Peers {
			each(r.owner, "workloads", r.peerPath(i)+".podSelector", x.PodSelector)
			each(r.owner, "namespaces", r.peerPath(i)+".namespaceSelector", x.NamespaceSelector)
		}
	}
}
