## The frame

skip-to-content = Перейти к содержимому
menu = Меню
menu-reports = Финансовые отчёты
group-payments = Платежи
group-accounting = Бухгалтерия
group-privacy = Защита данных
group-security = Безопасность
group-operations = Эксплуатация
group-developers = Разработчикам
search-everything = Имя, IBAN, референс или ID
log-out = Выйти
language = Язык
theme = Тема
theme-system = Системная
theme-light = Светлая
theme-dark = Тёмная
footer-note = Время указано в { $zone }. Переводы на казахский и русский сделаны моделью и не проверены.
months = янв. февр. мар. апр. мая июн. июл. авг. сент. окт. нояб. дек.
page-first = Первая страница
page-next = Следующая страница

## Failures

no-writer = Сейчас в кластере нет пишущего узла. Данные могут быть устаревшими, формы отключены.
zone-unreadable = Узел не может прочитать часовой пояс банка. Даты и время здесь указаны в UTC.
refresh-failed = Не удалось обновить страницу, данные могут быть устаревшими.
title-forbidden = Нет доступа
title-not-found = Не найдено
title-failed = Запрос не выполнен
try-again = Повторить
go-home = На главную
problem-other = Не удалось выполнить запрос.
problem-API-0001 = В запросе есть недопустимое значение.
problem-API-0004 = Запрос слишком большой.
problem-API-0007 = Такого счёта нет, или он вам недоступен.
problem-API-0008 = Дебеты и кредиты не образуют допустимую транзакцию.
problem-API-0009 = Система перегружена. Ничего не выполнено, повторите чуть позже.
problem-API-0010 = Система недоступна. Ничего не выполнено, повторите чуть позже.
problem-API-0011 = Хранилище заполнено. Ничего не выполнено.
problem-API-0012 = Время запроса истекло. Ничего не выполнено.
problem-API-0013 = Ответ не получен, результат неизвестен.
problem-API-0014 = Внутренняя ошибка узла. Причина записана в его журнале.
problem-API-0016 = Этого не существует, или оно вам недоступно.
problem-API-0017 = Эта возможность ещё не включена.
problem-API-0018 = Сеанс завершён. Войдите снова.
session-lost = Сеанс завершён
session-lost-hint = Форма не обработана, но введённые данные сохранены здесь. Войдите в новой вкладке и отправьте форму ещё раз.
session-lost-continue = Отправить форму ещё раз
problem-API-0019 = Ваши роли и политики этого не разрешают. Доступ может выдать администратор.
problem-API-0021 = Изменение доступа отклонено.
problem-API-0022 = Слишком много отклонённых запросов, доступ временно заблокирован.
problem-API-0026 = Эта копия реестра доступна только для чтения.

## The ledger's result codes

refusal-other = Реестр отклоняет этот запрос.
refusal-exceeds_credits = На счёте плательщика недостаточно средств.
refusal-exceeds_debits = Кредитуемый счёт превысит свой лимит.
refusal-accounts_must_be_different = Счета должны быть разными.
refusal-accounts_must_have_the_same_ledger = Оба счёта должны быть в одном реестре и одной валюте.
refusal-debit_account_not_found = Счёт плательщика не существует.
refusal-credit_account_not_found = Счёт получателя не существует.
refusal-debit_account_already_closed = Счёт плательщика закрыт.
refusal-credit_account_already_closed = Счёт получателя закрыт.
refusal-exceeds_pending_transfer_amount = Сумма больше заблокированной.
refusal-pending_transfer_not_found = Такой блокировки нет.
refusal-pending_transfer_not_pending = Этот перевод не является блокировкой.
refusal-pending_transfer_already_posted = Заблокированная сумма уже списана.
refusal-pending_transfer_already_voided = Блокировка уже снята.
refusal-pending_transfer_expired = Срок блокировки истёк.
refusal-exceeds_refundable_amount = Сумма больше остатка, доступного для возврата.
refusal-transfer_not_refundable = Вернуть можно только проведённый перевод.
refusal-transfer_is_a_refund = Возврат нельзя вернуть.
refusal-id_already_failed = Предыдущая попытка была отклонена. Отправьте форму ещё раз.
refusal-exists_with_different = Эта форма уже проведена с другими значениями. Больше ничего не проведено. Сначала проверьте существующую операцию.
refusal-overflows = Сумма слишком велика для этого счёта.
refusal-not_before_out_of_range = Срок исполнения слишком далёк.
refusal-scheduled_transfer_cancelled = Запланированный перевод отменён.
refusal-transfer_already_applied = Перевод уже проведён.
refusal-transfer_already_failed = Перевод уже отклонён.
