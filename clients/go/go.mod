module shanraq

go 1.26
