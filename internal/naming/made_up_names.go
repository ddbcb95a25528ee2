package naming

import (
	"regexp"
	"slices"
	"strings"
)

// madeUpName matches the form of the names that Docker gives to unnamed containers: an adjective, a surname, and a digit
// after a collision. Docker does not record whether a name was given.
var madeUpName = regexp.MustCompile(`^([a-z]+)_[a-z]+[0-9]?$`)

func isMadeUp(name string) bool {
	m := madeUpName.FindStringSubmatch(name)
	return m != nil && slices.Contains(adjectives, m[1])
}

var adjectives = strings.Fields(`
	admiring adoring affectionate agitated amazing angry awesome beautiful blissful bold boring brave busy charming clever
	compassionate competent condescending confident cool cranky crazy dazzling determined distracted dreamy eager ecstatic elastic
	elated elegant eloquent epic exciting fervent festive flamboyant focused friendly frosty funny gallant gifted goofy gracious
	great happy hardcore heuristic hopeful hungry infallible inspiring intelligent interesting jolly jovial keen kind laughing
	loving lucid magical modest musing mystifying naughty nervous nice nifty nostalgic objective optimistic peaceful pedantic
	pensive practical priceless quirky quizzical recursing relaxed reverent romantic sad serene sharp silly sleepy stoic strange
	stupefied suspicious sweet tender thirsty trusting unruffled upbeat vibrant vigilant vigorous wizardly wonderful xenodochial
	youthful zealous zen`)
