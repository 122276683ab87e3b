package renewal

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"
)

func TestDueTime_IsStaggeredAndPrecedesTheAlert(t *testing.T) {
	expiry := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	certificates := []*x509.Certificate{
		{NotBefore: expiry, NotAfter: expiry.Add(365 * day)},
		{NotBefore: expiry.Add(-3650 * day), NotAfter: expiry},
	}
	days := map[time.Duration]bool{}
	for i := range 100 {
		leadTime := expiry.Sub(findDueTime(certificates, fmt.Sprint("cp-", i)))
		if leadTime < 45*day || leadTime > 61*day {
			t.Errorf("node %d renews %s before the first expiry, want 45 to 61 days", i, leadTime)
		}
		days[leadTime/day] = true
	}
	if len(days) < 14 {
		t.Errorf("the nodes renew on %d different days, want at least 14", len(days))
	}
}

func TestDueTime_PrecedesTheFinalPeriod(t *testing.T) {
	expiry := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, lifetime := range []time.Duration{30 * day, 90 * day} {
		leaves := []*x509.Certificate{{NotBefore: expiry.Add(-lifetime), NotAfter: expiry}}
		for i := range 100 {
			if leadTime := expiry.Sub(findDueTime(leaves, fmt.Sprint("cp-", i))); leadTime < 15*day || leadTime > 16*day+time.Second {
				t.Errorf("node %d renews a certificate for %s when %s remain, want 15 to 16 days", i, lifetime, leadTime)
			}
		}
	}
}
