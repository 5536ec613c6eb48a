## Accounts

accounts = Счета
account = Счёт
account-number = IBAN или псевдоним
account-unnamed = Счёт { $id }
account-hidden = Скрытый счёт
account-closed = Закрыт
accounts-empty = Счетов пока нет.
accounts-empty-hint = Доступные вам счета появятся здесь после открытия.
open-account = Открыть счёт
newest-first = Сначала новые
balance = Остаток
available = Доступно
units-of-ledger = ед. (реестр { $ledger })
search-results = Результаты поиска
search-empty = Ничего не найдено.
search-hint = Ищите по названию, псевдониму, IBAN или идентификатору счёта либо по идентификатору перевода.
search-has-more = Найдены и другие счета. Добавьте слово, чтобы уточнить поиск.
search-also-transfer = С этим идентификатором есть и перевод.
