package cpu

// firstGuess is the prediction for the first burst of a process.
const firstGuess = 10

func exponentialAverage(alpha, tau, burst float64) float64 { return alpha*burst + (1-alpha)*tau }

// Predictions returns the exponential averages tau(n+1) = alpha t(n) + (1-alpha) tau(n). The first is tau0, the guess
// for the first burst; one more follows after every burst.
func Predictions(alpha, tau0 float64, bursts []float64) []float64 {
	taus := []float64{tau0}
	for _, b := range bursts {
		tau0 = exponentialAverage(alpha, tau0, b)
		taus = append(taus, tau0)
	}
	return taus
}

// Amdahl returns the speedup on n processors of a program whose fraction parallel can use all of them.
func Amdahl(parallel float64, n int) float64 { return 1 / (1 - parallel + parallel/float64(n)) }

// Little returns the mean waiting time in a queue with a mean length and a rate of arrivals per unit of time.
func Little(length, rate float64) float64 { return length / rate }
