module shanraq

go 1.27
