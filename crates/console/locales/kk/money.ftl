## Accounts

accounts = Шоттар
account = Шот
account-number = IBAN немесе бүркеншік ат
account-unnamed = Шот { $id }
account-hidden = Жасырын шот
account-closed = Жабық
accounts-empty = Көрсететін шот жоқ.
accounts-empty-hint = Сізге қолжетімді шоттар ашылғаннан кейін осында шығады.
open-account = Шот ашу
newest-first = Алдымен жаңалары
balance = Қалдық
available = Қолжетімді
units-of-ledger = бірлік ({ $ledger }-тізілім)
search-results = Іздеу нәтижелері
search-empty = Ештеңе табылмады.
search-hint = Шоттың атауы, бүркеншік аты, IBAN немесе идентификаторы не аударым идентификаторы бойынша іздеңіз.
search-has-more = Сәйкес шоттар бұдан да көп. Іздеуді нақтылау үшін сөз қосыңыз.
search-also-transfer = Осы идентификатормен аударым да бар.
