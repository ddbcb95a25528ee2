package protect

// PrintResult lets the tests of whole commands render their JSON.
var PrintResult = printResult
