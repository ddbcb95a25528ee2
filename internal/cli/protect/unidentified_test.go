package protect_test

import "testing"

const unidentifiedQuestion = "unidentified:shop/db"

// endedJob is a call from an address next to those of the workloads, which none of them is known to have had.
var endedJob = call{"10.88.0.77", "shop/db", 5432}

func TestUnidentifiedClientIsAskedAbout(t *testing.T) {
	for answer, admitted := range map[string]bool{"addresses": true, "nobody": false} {
		t.Run(answer, func(t *testing.T) {
			s := newShop(t, endedJob)
			s.protect(answer+"\ny\n", "", "shop/db was called from 10.88.0.77", "Done.")
			s.protect("y\n", "", "!was called from", "2 of 2 services are enforced", finished)
			s.expect(true, apiCall)
			s.expect(admitted, endedJob)
		})
	}
}

func TestLaterAnswerRemovesOnlyUnidentifiedClient(t *testing.T) {
	s := newShop(t, endedJob)
	s.protect("", "--yes", "--answer "+unidentifiedQuestion+"=CHOICE", "Done.")
	s.protect("", "--yes", "2 of 2 services are enforced")
	s.command("allow " + nextVisitor.client + " shop/db 5432")
	s.expect(true, endedJob, nextVisitor)

	s.protect("", "--yes --answer "+unidentifiedQuestion+"=nobody", "removes: 10.88.0.77", finished)
	s.expect(true, apiCall, nextVisitor)
	s.expect(false, endedJob)
}

func TestPostponedAnswerNamesItsDefault(t *testing.T) {
	s := newShop(t, endedJob)
	s.protect("\nn\n", "", "Without an answer, these addresses are allowed.", "10.88.0.77", "Write 2 policies", "!Done.")
}
