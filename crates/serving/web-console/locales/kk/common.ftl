## The frame

skip-to-content = Мазмұнға өту
menu = Мәзір
menu-reports = Қаржылық есептер
group-payments = Төлемдер
group-accounting = Бухгалтерия
group-privacy = Деректерді қорғау
group-security = Қауіпсіздік
group-operations = Пайдалану
group-developers = Әзірлеушілерге
search-everything = Атауы, IBAN, референс не ID
log-out = Шығу
language = Тіл
theme = Тақырып
theme-system = Жүйелік
theme-light = Ашық
theme-dark = Қараңғы
footer-note = Уақыт { $zone } бойынша. Қазақша және орысша аудармаларды модель жасаған, олар тексерілмеген.
months = қаң. ақп. нау. сәу. мам. мау. шіл. там. қыр. қаз. қар. жел.
page-first = Бірінші бет
page-next = Келесі бет

## Failures

no-writer = Қазір кластерде жазушы түйін жоқ. Бет ескірген болуы мүмкін, пішіндер өшірілген.
zone-unreadable = Түйін банктің уақыт белдеуін оқи алмайды. Мұндағы күн мен уақыт UTC бойынша.
refresh-failed = Бетті жаңарту мүмкін болмады, деректер ескірген болуы мүмкін.
title-forbidden = Рұқсат жоқ
title-not-found = Табылмады
title-failed = Сұрау орындалмады
try-again = Қайталау
go-home = Басты бетке өту
problem-other = Сұрауды орындау мүмкін болмады.
problem-API-0001 = Сұрауда жарамсыз мән бар.
problem-API-0004 = Сұрау тым үлкен.
problem-API-0007 = Мұндай шот жоқ немесе оны көруге рұқсатыңыз жоқ.
problem-API-0008 = Дебет пен кредит жарамды транзакция құрамайды.
problem-API-0009 = Жүйе шамадан тыс жүктелген. Ештеңе орындалмады, сәлден соң қайталаңыз.
problem-API-0010 = Жүйе қолжетімсіз. Ештеңе орындалмады, сәлден соң қайталаңыз.
problem-API-0011 = Қойма толы. Ештеңе орындалмады.
problem-API-0012 = Сұрау уақыты бітті. Ештеңе орындалмады.
problem-API-0013 = Жауап келмеді, нәтиже белгісіз.
problem-API-0014 = Түйінде ішкі қате болды. Себебі оның журналында.
problem-API-0016 = Бұл жоқ немесе оны көруге рұқсатыңыз жоқ.
problem-API-0017 = Бұл мүмкіндік әлі қосылмаған.
problem-API-0018 = Сеанс аяқталды. Қайта кіріңіз.
session-lost = Сеанс аяқталды
session-lost-hint = Пішін өңделмеді, бірақ енгізілген деректер осында сақталды. Жаңа қойындыда кіріп, пішінді қайта жіберіңіз.
session-lost-continue = Пішінді қайта жіберу
problem-API-0019 = Рөлдеріңіз бен саясаттар бұған рұқсат бермейді. Рұқсатты әкімші бере алады.
problem-API-0021 = Рұқсатты өзгерту қабылданбады.
problem-API-0022 = Тым көп сұрау қабылданбады, сондықтан сіз уақытша бұғатталдыңыз.
problem-API-0026 = Бұл тізілімнің тек оқуға арналған көрінісі.

## The ledger's result codes

refusal-other = Тізілім бұл сұрауды қабылдамайды.
refusal-exceeds_credits = Төлеуші шотта қаражат жеткіліксіз.
refusal-exceeds_debits = Кредиттелетін шот лимитінен асып кетеді.
refusal-accounts_must_be_different = Екі шот әртүрлі болуы керек.
refusal-accounts_must_have_the_same_ledger = Екі шот бір тізілімде және бір валютада болуы керек.
refusal-debit_account_not_found = Төлеуші шот жоқ.
refusal-credit_account_not_found = Алушы шот жоқ.
refusal-debit_account_already_closed = Төлеуші шот жабық.
refusal-credit_account_already_closed = Алушы шот жабық.
refusal-exceeds_pending_transfer_amount = Сома резервтелген сомадан артық.
refusal-pending_transfer_not_found = Мұндай резерв жоқ.
refusal-pending_transfer_not_pending = Бұл аударым резерв емес.
refusal-pending_transfer_already_posted = Резервтелген сома есептен шығарылып қойған.
refusal-pending_transfer_already_voided = Резерв алынып қойған.
refusal-pending_transfer_expired = Резерв мерзімі өтті.
refusal-exceeds_refundable_amount = Сома қайтаруға болатын қалдықтан артық.
refusal-transfer_not_refundable = Тек ақша аударған операцияны қайтаруға болады.
refusal-transfer_is_a_refund = Қайтарымды қайтаруға болмайды.
refusal-id_already_failed = Осы пішіннің алдыңғы әрекеті қабылданбады. Қайта жіберіңіз.
refusal-exists_with_different = Бұл пішін басқа мәндермен өткізіліп қойған. Басқа ештеңе өткізілген жоқ. Алдымен бар операцияны тексеріңіз.
refusal-overflows = Сома бұл шот үшін тым үлкен.
refusal-not_before_out_of_range = Орындау уақыты тым алыс.
refusal-scheduled_transfer_cancelled = Жоспарланған аударымнан бас тартылды.
refusal-transfer_already_applied = Аударым өткізіліп қойған.
refusal-transfer_already_failed = Аударым қабылданбай қалған.
